import ClusterCore

/// A connection to one side. It first logs in and checks the server's identity, and hides those replies from its owner.
final class ServerConnection {
    let connection = Connection()
    let isBinary: Bool
    var onEvent: (() -> Void)?
    private(set) var isLoggedIn = true
    private let ledger: ConnectionLedger
    private var isSettled = false
    /// Nil if no answer to it is due.
    private var check: HengeIdentity.Check?

    /// - Parameter identity: nil if the server is not to be checked.
    init(to side: Side, isBinary: Bool, identity: HengeIdentity?, ledger: ConnectionLedger, context: BridgeContext) {
        self.isBinary = isBinary
        self.ledger = ledger
        connection.onEvent = { self.handleEvent() }
        context.host.connect(connection, to: side)
        ledger.noteOpened(connection.address)
        if let login = context.configuration.logins[side] {
            isLoggedIn = false
            send(.logIn(login))
        }
        if let identity {
            check = HengeIdentity.Check(identity)
            send(HengeIdentity.request)
        }
    }

    /// The replies that have arrived.
    var input: Bytes { isLoggedIn && check == nil ? connection.input.bytes : Bytes(start: nil, count: 0) }

    func send(_ request: OwnRequest, in dialect: Dialect = .meta) {
        connection.write { request.append(in: isBinary ? .binary : dialect, to: &$0) }
    }

    func close() {
        settle()
        ledger.noteClosed(connection.address.take())
        connection.close()
        onEvent = nil
    }

    private func handleEvent() {
        if !connection.input.isEmpty { settle() }
        if !isLoggedIn, let (reply, consumed) = Reply.parse(connection.input.bytes, isBinary: isBinary) {
            if case .done = reply {
                isLoggedIn = true
                connection.consume(consumed)
            } else {
                connection.close("the login was refused (\(reply.problem)); check the login file")
            }
        }
        if isLoggedIn { continueCheck() }
        onEvent?()
    }

    private func continueCheck() {
        while check != nil, let (reply, consumed) = Reply.parse(connection.input.bytes, isBinary: isBinary) {
            switch check?.take(reply) {
            case .continues: break
            case .passed, nil: check = nil
            case .failed(let reason): return connection.close(reason)
            }
            connection.consume(consumed)
        }
    }

    private func settle() {
        if !isSettled { ledger.noteSettled() }
        isSettled = true
    }
}

/// The bridge's own connections to one side, to tell them from other clients in the server's statistics.
final class ConnectionLedger {
    /// The server has counted at most this many.
    private(set) var openedCount = 0
    /// Those that have had a reply or were closed. The server will not count them later.
    private(set) var settledCount = 0
    /// When each local address was last in use. The number of ports bounds it.
    private var lastUses: [Endpoint: Instant] = [:]
    private let context: BridgeContext

    init(_ context: BridgeContext) { self.context = context }

    /// Allows for a server that is slow to notice a close.
    func wasOwn(_ address: Endpoint, at time: Instant) -> Bool {
        lastUses[address].map { time.milliseconds(since: $0) < Limits.reply } ?? false
    }

    fileprivate func noteOpened(_ address: Endpoint?) {
        openedCount += 1
        if let address { lastUses[address] = .distantFuture }
    }

    fileprivate func noteSettled() { settledCount += 1 }

    fileprivate func noteClosed(_ address: Endpoint?) {
        if let address { lastUses[address] = context.now.instant }
    }
}
