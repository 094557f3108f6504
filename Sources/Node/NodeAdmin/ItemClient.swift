import AdminServer
import ClusterCore
import Dispatch
import Glibc
import MemcacheProtocol
import NodeRuntime
import Reactor

/// Makes the admin port a client of its own node, over a socket pair, so an operator's reads and writes have the usual
/// request path and guarantees. It uses the binary protocol, which allows any bytes in a key.
struct ItemClient: Sendable {
    /// Longer than a worker lets a request wait.
    private static let patienceSeconds = 8
    /// The protocol reads a longer time to live as a Unix timestamp.
    private static let relativeSecondsMax: UInt32 = 30 * 86_400

    let node: Node
    let tenant: String?

    /// Returns the value for a get, and no bytes otherwise. A flush without a tenant affects all items.
    func run(_ request: ItemRequest) async throws(AdministrationError) -> [UInt8] {
        try await withCheckedContinuation { continuation in
            // This blocks a thread. The admin port's connection limit bounds the number of such threads.
            DispatchQueue.global().async {
                continuation.resume(
                    returning: Result { () throws(AdministrationError) in
                        try exchange(Self.packet(request, now: node.shared.now))
                    }
                )
            }
        }.get()
    }

    private static func packet(_ request: ItemRequest, now: Now) -> [UInt8] {
        switch request {
        case .get(let key): return packet(.get, key: key.bytes)
        case .delete(let key): return packet(.delete, key: key.bytes)
        case .flush: return packet(.flush)
        case .set(let key, let value, let flags, let seconds):
            let moment = UInt32(clamping: now.unixMilliseconds / 1000 + UInt64(seconds))
            return packet(
                .set,
                extras: [flags, seconds > relativeSecondsMax ? moment : seconds],
                key: key.bytes,
                value: value
            )
        }
    }

    private static func packet(
        _ opcode: BinaryOpcode,
        extras: [UInt32] = [],
        key: [UInt8] = [],
        value: [UInt8] = []
    ) -> [UInt8] {
        var buffer = ByteBuffer(capacity: 0)
        BinaryHeader(
            magic: BinaryHeader.requestMagic,
            opcode: opcode.rawValue,
            keyLength: UInt16(key.count),
            extrasLength: UInt8(4 * extras.count),
            bodyLength: UInt32(4 * extras.count + key.count + value.count)
        ).append(to: &buffer)
        for extra in extras { buffer.appendInteger(extra.byteSwapped) }
        return buffer.array() + key + value
    }

    private func exchange(_ packet: [UInt8]) throws(AdministrationError) -> [UInt8] {
        var pair: [Int32] = [-1, -1]
        guard socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &pair) == 0 else {
            throw .unavailable("cannot create a socket for the request: \(String(cString: strerror(errno)))")
        }
        defer { Socket.close(pair[0]) }
        var patience = timeval(tv_sec: Self.patienceSeconds, tv_usec: 0)
        for option in [SO_RCVTIMEO, SO_SNDTIMEO] {
            setsockopt(pair[0], SOL_SOCKET, option, &patience, socklen_t(MemoryLayout<timeval>.size))
        }
        _ = fcntl(pair[1], F_SETFL, O_NONBLOCK)
        node.serve(pair[1], administrating: tenant)
        guard WholeFile.write(packet, to: pair[0]) else {
            throw .unavailable("the node is not accepting requests: try another node")
        }
        let header = try Self.receive(BinaryHeader.byteCount, from: pair[0]).withUnsafeBytes { BinaryHeader($0) }
        let body = try Self.receive(Int(header.bodyLength), from: pair[0]).dropFirst(Int(header.extrasLength))
        switch header.status {
        case 0: return Array(body)
        case BinaryStatus.notFound.rawValue: throw .miss
        case BinaryStatus.tooLarge.rawValue:
            throw .refused(check: "size", detail: "the item is larger than store.max-item-size")
        default: throw .unavailable("the cluster returned an error: " + String(decoding: body, as: UTF8.self))
        }
    }

    private static func receive(_ count: Int, from descriptor: Int32) throws(AdministrationError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        var filled = 0
        while filled < count {
            let received = bytes[filled...].withUnsafeMutableBytes {
                recv(descriptor, $0.baseAddress, $0.count, Int32(MSG_WAITALL))
            }
            if received < 0, errno == EINTR { continue }
            guard received > 0 else {
                throw .unavailable("the node did not answer: a write may or may not have been applied")
            }
            filled += received
        }
        return bytes
    }
}
