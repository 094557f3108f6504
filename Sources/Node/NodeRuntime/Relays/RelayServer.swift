import CacheNode
import ClusterCore
import Membership
import PeerProtocol
import Reactor
import Synchronization

/// Passes the bytes of authenticated callers on to other members, unchanged. It runs on the accept thread and buffers nothing.
final class RelayServer {
    /// Each takes two descriptors of `DescriptorBudget`'s reserve.
    static let connectionsMax = 256
    private static let readBytesMax = 128 * 1024

    /// One of the two sockets of a relayed connection.
    private final class End: EventHandler {
        let descriptor: Int32
        private unowned let server: RelayServer
        var registration: Registration?
        /// Nil once both are closed.
        var other: End?
        /// While the kernel takes nothing more for this end, the other one is not read.
        var isFull = false
        /// Set at the target's end until it is connected.
        var dial: (endpoint: Endpoint, encryption: EncryptedConnection?)?

        init(_ descriptor: Int32, server: RelayServer) {
            self.descriptor = descriptor
            self.server = server
        }

        override func ready(_ events: Ready) { server.serve(self, events) }
    }

    private let loop: EventLoop
    private let shared: SharedState
    /// By descriptor.
    private var ends: [Int32: End] = [:]
    private let room = UnsafeMutableRawBufferPointer.allocate(byteCount: RelayServer.readBytesMax, alignment: 16)

    init(loop: EventLoop, shared: SharedState) {
        self.loop = loop
        self.shared = shared
    }

    deinit { room.deallocate() }

    /// Takes a caller's connection. It is closed unless `target` is another member.
    func accept(_ descriptor: Int32, to target: NodeID?, encryption: EncryptedConnection?) {
        guard ends.count < 2 * Self.connectionsMax else {
            shared.relays.refusals.add(1, ordering: .relaxed)
            return Socket.close(descriptor)
        }
        guard let target, target != shared.configuration.own.id,
            let endpoint = shared.relays.topology.withLock({ $0?.peer(withID: target)?.cluster }),
            let onward = try? MemberSocket.connect(to: endpoint)
        else { return Socket.close(descriptor) }
        let (near, far) = (End(descriptor, server: self), End(onward, server: self))
        (near.other, far.other) = (far, near)
        far.dial = (endpoint, encryption)
        ends[descriptor] = near
        ends[onward] = far
        shared.relays.connections.store(ends.count / 2, ordering: .relaxed)
        near.registration = try? loop.add(descriptor, interest: .readable, handler: near)
        far.registration = try? loop.add(onward, interest: .writable, handler: far)
        if near.registration == nil || far.registration == nil { close(near) }
    }

    func closeAll() {
        for end in Array(ends.values) { close(end) }
    }

    private func serve(_ end: End, _ events: Ready) {
        // A caller sends nothing before the relay's hello, so an earlier event means that it has given up.
        guard let other = end.other, other.dial == nil, !events.contains(.error), !events.contains(.hangup) else {
            return close(end)
        }
        if let dial = end.dial.take() {
            do throws(SystemError) {
                try Socket.connectResult(end.descriptor, to: dial.endpoint)
                try MemberSocket.prepare(end.descriptor)
            } catch {
                return close(end)
            }
            var output = TransmitBuffer()
            shared.hello(on: .relay).append(to: &output.buffer)
            guard MemberSocket.send(other.descriptor, &output, dial.encryption) == .all else { return close(end) }
        }
        if events.contains(.writable) { end.isFull = false }
        if events.contains(.readable) {
            guard let moved = Socket.forward(from: end.descriptor, to: other.descriptor, through: room) else {
                return close(end)
            }
            shared.relays.bytes.add(UInt64(moved.bytes), ordering: .relaxed)
            other.isFull = moved.isTargetFull
        }
        watch(end, beside: other)
        watch(other, beside: end)
    }

    private func watch(_ end: End, beside other: End) {
        var interest: Interest = other.isFull ? [] : .readable
        if end.isFull { interest.insert(.writable) }
        if let registration = end.registration { loop.change(registration, interest: interest) }
    }

    private func close(_ end: End) {
        guard let other = end.other.take() else { return }
        if let registration = end.registration.take() { loop.remove(registration) }
        Socket.close(end.descriptor)
        ends[end.descriptor] = nil
        shared.relays.connections.store(ends.count / 2, ordering: .relaxed)
        close(other)
    }
}
