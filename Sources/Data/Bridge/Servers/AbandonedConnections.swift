import ClusterCore

/// The connections to Henge that the bridge has given up while writes on them were unanswered.
///
/// A paused gateway executes those writes when it resumes, even after newer requests on other connections. So the bridge
/// closes only its own half, and knows that the writes have ended when Henge closes the other.
final class AbandonedConnections {
    /// When the last of them ended; 0 if none has.
    private(set) var endUnixMilliseconds: UInt64 = 0
    private var open: [(server: ServerConnection, hasMoves: Bool)] = []
    private let context: BridgeContext

    init(_ context: BridgeContext) { self.context = context }

    var count: Int { open.count }
    /// Whether a write of a client or of the bridge may still be executed.
    var mayWrite: Bool { context.rules.awaitsAbandonedConnections && !open.isEmpty }
    /// Whether one of the bridge's own may.
    var mayMove: Bool { mayWrite && open.contains(where: \.hasMoves) }

    /// Beyond the limit, the connection is closed, and only Henge's own rule for abandoned writes applies.
    func add(_ server: ServerConnection, hasMoves: Bool) {
        guard server.connection.ending == nil, open.count(where: { $0.hasMoves == hasMoves }) < Limits.abandoned else {
            return server.close()
        }
        open.append((server, hasMoves))
        server.onEvent = { [self] in discardReplies(of: server) }
        server.connection.setReading(true)
        server.connection.halfClose()
    }

    private func discardReplies(of server: ServerConnection) {
        server.connection.consume(server.input.count)
        guard server.connection.ending != nil else { return }
        server.close()
        open.removeAll { $0.server === server }
        endUnixMilliseconds = context.now.unixMilliseconds
    }
}
