import ClusterCore
import DequeModule

/// A pipelined connection for the bridge's own requests. It connects when needed, and every request gets a reply.
final class Channel {
    private let context: BridgeContext
    private let connect: () -> ServerConnection
    /// Takes a connection on which writes are unanswered.
    private let abandon: (ServerConnection) -> Void
    private var server: ServerConnection?
    private var waiting: Deque<(isWrite: Bool, handle: (Reply) -> Void)> = []
    /// Nil while no reply is due.
    private var silentSince: Instant?

    init(
        _ context: BridgeContext,
        connect: @escaping () -> ServerConnection,
        abandon: @escaping (ServerConnection) -> Void
    ) {
        self.context = context
        self.connect = connect
        self.abandon = abandon
    }

    var isCongested: Bool { server?.connection.isCongested ?? false }

    func setReading(_ isWanted: Bool) {
        if server?.connection.setReading(isWanted) == true { context.counts.pausedReads += 1 }
    }

    func send(_ request: OwnRequest, in dialect: Dialect, then handle: @escaping (Reply) -> Void) {
        if server == nil {
            server = connect()
            server?.onEvent = { self.readReplies() }
        }
        server?.send(request, in: dialect)
        waiting.append((request.isWrite, handle))
        silentSince = silentSince ?? context.now.instant
    }

    func checkDeadline() {
        if context.hasElapsed(Limits.ownReply, since: silentSince) { fail("no reply for \(Limits.ownReply / 1000) s") }
    }

    /// Closes the connection and fails its requests.
    func fail(_ reason: String) {
        if let server = server.take() {
            if waiting.contains(where: \.isWrite) { abandon(server) } else { server.close() }
        }
        let failed = waiting
        (waiting, silentSince) = ([], nil)
        for request in failed { request.handle(.failed(reason)) }
    }

    private func readReplies() {
        guard let server else { return }
        let input = server.input
        var offset = 0
        while let (reply, consumed) = Reply.parse(input.part(from: offset), isBinary: server.isBinary) {
            offset += consumed
            guard let handle = waiting.first?.handle else { return fail(reply.problem) }
            switch reply {
            case .rejected(let reason): return fail(reason)
            case .row: break
            default: waiting.removeFirst()
            }
            handle(reply)
        }
        if offset > 0 { silentSince = waiting.isEmpty ? nil : context.now.instant }
        server.connection.consume(offset)
        if let reason = server.connection.ending { fail(reason) }
    }
}
