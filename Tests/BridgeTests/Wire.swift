import Bridge
import ClusterCore

/// A simulated TCP connection of the bridge. Each direction keeps its order, with random delays and cuts.
final class Wire {
    let connection: Connection
    /// Receives the bytes that the bridge has sent, and the time of sending.
    var onBytes: ([UInt8], _ sentAt: Int) -> Void = { _, _ in }
    var onClose: () -> Void = {}
    /// Called when the peer has got all bytes of a connection whose sending side the bridge has closed.
    var onHalfClose: () -> Void = {}
    private(set) var isClosed = false
    private(set) var isHalfClosed = false
    private unowned let world: World
    /// The latest arrival in each direction.
    private var (atPeer, atBridge) = (0, 0)

    init(_ connection: Connection, in world: World) {
        self.connection = connection
        self.world = world
    }

    /// Takes the bridge's output. Returns whether the bridge must be notified of the send.
    func flush() -> Bool {
        if connection.state == .closed { close() }
        defer {
            if connection.state == .halfClosed, !isClosed, !exchange(&isHalfClosed, with: true) {
                world.at(max(atPeer, world.time) + 1) { self.onHalfClose() }
            }
        }
        guard !isClosed, !connection.output.isEmpty else { return false }
        let (bytes, sentAt, isReported) = (connection.output.array(), world.time, connection.reportsSends)
        connection.output.removeAll()
        atPeer = max(atPeer, world.time + world.drawDelay())
        world.at(atPeer) { self.onBytes(bytes, sentAt) }
        return isReported
    }

    /// Closes the bridge's end. What it has sent still arrives.
    func close() {
        guard !isClosed else { return }
        isClosed = true
        world.at(max(atPeer, world.time) + 1) { self.onClose() }
    }

    /// Sends to the bridge, and returns the time of arrival.
    @discardableResult
    func send(_ text: String) -> Int {
        let bytes = Array(text.utf8)
        let cut = world.chance(0.1) ? world.draw(0...bytes.count) : 0
        for part in [bytes[..<cut], bytes[cut...]] where !part.isEmpty { deliver(.progress, Array(part)) }
        return atBridge
    }

    /// Closes the peer's end, and returns the time at which the bridge sees the close.
    func hangUp() -> Int {
        deliver(.endOfInput, [])
        return atBridge
    }

    private func deliver(_ event: Connection.Event, _ bytes: [UInt8]) {
        atBridge = max(atBridge, world.time + world.drawDelay())
        world.at(atBridge) { [self] in
            guard !isClosed else { return }
            connection.input.append(bytes)
            world.bridge?.handle(event, on: connection)
        }
    }
}
