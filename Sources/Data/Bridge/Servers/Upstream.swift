import ClusterCore

/// One side as the bridge sees it: its connections, and whether it responds.
final class Upstream {
    let side: Side
    let dialect: Dialect
    let ledger: ConnectionLedger
    /// Both stay as they begin for the old server.
    let identity = HengeIdentity()
    let abandoned: AbandonedConnections
    /// Why the last probe failed.
    private(set) var problem: String?
    private let context: BridgeContext
    private lazy var text = makeChannel(isBinary: false)
    private lazy var binary = makeChannel(isBinary: true)
    /// Separate, because statistics can be slow and some proxies close the connection when asked for them.
    private lazy var statistics = makeChannel(isBinary: dialect == .binary)
    /// Reused, so that clients with short connections do not exhaust the bridge's ports.
    private var spares: [ServerConnection] = []
    private var probedAt: Instant?

    init(_ side: Side, context: BridgeContext) {
        self.side = side
        self.context = context
        dialect = side == .old ? context.configuration.oldDialect : .meta
        ledger = ConnectionLedger(context)
        abandoned = AbandonedConnections(context)
    }

    func connect(isBinary: Bool, identity: HengeIdentity? = nil) -> ServerConnection {
        ServerConnection(to: side, isBinary: isBinary, identity: identity, ledger: ledger, context: context)
    }

    /// Gives up a connection on which requests are unanswered.
    func abandon(_ server: ServerConnection, hasMoves: Bool) {
        if side == .henge { abandoned.add(server, hasMoves: hasMoves) } else { server.close() }
    }

    private func makeChannel(isBinary: Bool) -> Channel {
        let identity = side == .henge && !isBinary ? identity : nil
        return Channel(
            context,
            connect: { [unowned self] in connect(isBinary: isBinary, identity: identity) },
            abandon: { [unowned self] in abandon($0, hasMoves: true) }
        )
    }

    // MARK: - The bridge's own requests

    var isCongested: Bool { text.isCongested || binary.isCongested }

    func setReading(_ isWanted: Bool) {
        text.setReading(isWanted)
        binary.setReading(isWanted)
    }

    func send(_ request: OwnRequest, then handle: @escaping (Reply) -> Void) {
        let dialect = request.dialect(preferring: dialect)
        (dialect == .binary ? binary : text).send(request, in: dialect, then: handle)
    }

    func readStatistics(_ group: String, then handle: @escaping (Result<[String: String], BridgeError>) -> Void) {
        var rows: [String: String] = [:]
        statistics.send(.statistics(group), in: dialect) { reply in
            switch reply {
            case .row(let name, let value): rows[name] = value
            case .absent, .done: handle(.success(rows))
            default: handle(.failure(BridgeError(.unavailable, reply.problem)))
            }
        }
    }

    func failRequests(_ reason: String) {
        for channel in [text, binary] { channel.fail(reason) }
    }

    /// Checks the deadlines, and whether the side responds to `request`.
    func probe(with request: OwnRequest) {
        for channel in [text, binary, statistics] { channel.checkDeadline() }
        if context.hasElapsed(Limits.move, since: probedAt) { note(problem: "it does not reply") }
        guard probedAt == nil else { return }
        probedAt = context.now.instant
        send(request) { [self] reply in
            probedAt = nil
            if case .failed(let reason) = reply { note(problem: reason) } else { note(problem: nil) }
        }
    }

    private func note(problem new: String?) {
        if (new == nil) != (problem == nil) {
            context.host.log(new.map { .unavailable(side, reason: $0) } ?? .available(side))
        }
        problem = new
    }

    // MARK: - Connections for clients

    func borrow(isBinary: Bool) -> ServerConnection {
        spares.lastIndex { $0.isBinary == isBinary }.map { spares.remove(at: $0) } ?? connect(isBinary: isBinary)
    }

    /// Takes back a connection on which no reply is due.
    func giveBack(_ server: ServerConnection) {
        let isClean = server.connection.state == .open && !server.connection.hasPeerClosed && server.input.isEmpty
        guard isClean, problem == nil, spares.count < Limits.spareLinks else { return server.close() }
        spares.append(server)
        server.connection.setReading(true)
        server.onEvent = { [self] in
            spares.removeAll { $0 === server }
            server.close()
        }
    }
}
