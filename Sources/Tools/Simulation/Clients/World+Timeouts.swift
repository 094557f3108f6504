import CacheNode

// Clients that time out, close their connection and carry on elsewhere.

/// Stands in for the sockets of a node.
final class ClosedConnections: ClosureProbe {
    /// Marks the session of a connection that its client has closed.
    static let token = -2

    func hasClientClosed(_ session: ClientSession) -> Bool { session.token == Self.token }
}

extension World {
    /// What a worker's polling tells its data plane, right before the client sends something.
    func noteEmptySocket(of client: Client, _ process: Process) {
        guard let session = client.session, client.input.isEmpty else { return }
        let (worker, now) = (process.workers[client.thread - 1], process.node.instant(at: time))
        if !process.isPaused { worker.plane.noteSocketsEmpty(at: now, now: now) }
        worker.plane.noteNoInput(of: session, now: now)
    }

    /// Closes the connection if the client has waited for too long.
    func timeOut(_ client: Client) {
        guard let timeout = options.load.timeoutMilliseconds, !client.inFlight.isEmpty,
            time - max(client.sentAt, client.heardAt) >= timeout * 1_000_000, let process = client.process,
            client.session != nil
        else { return }
        log("client \(client.index) times out at \(process.node.name)")
        monitor.errors += 1
        CrashWatch.noteWait(for: client.inFlight[0], of: client, in: self)
        let request = client.inFlight[0].failed(at: process, timeoutMilliseconds: timeout)
        judgeFailure(request, "\(client.inFlight[0].kind) timed out at \(process.node.name)")
        for command in client.inFlight { history.abandon(command, at: time) }
        hangUp(client)
    }

    /// The client closes its connection. What it has sent stays in the node's socket.
    ///
    /// - Returns: the holder of that input.
    @discardableResult
    func hangUp(_ client: Client) -> Client? {
        guard let process = client.process, let session = client.session else { return nil }
        let remnant = Client(index: client.index, seed: 0)
        (remnant.process, remnant.thread, remnant.session) = (process, client.thread, session)
        (remnant.input, remnant.isClosed, remnant.address) = (client.input, true, client.address)
        client.session = nil
        client.lose(in: self)
        process.clients.removeAll { $0 === client }
        process.clients.append(remnant)
        // A write whose close is lost cannot be told from one whose client still waits; only refills are safe from that.
        transmitClose(client.packets, to: remnant, mayBeLost: client.application != nil)
        client.packets = ClientPackets()
        return remnant
    }

    /// A reply has gone to a client that has closed. Its kernel responds with a reset.
    func drawReset(_ remnant: Client, _ process: Process) {
        after(2 * network.delay(using: &random)) { [unowned self] in
            guard remnant.process === process, process.isAlive, !process.isPaused, !remnant.input.isEmpty,
                remnant.session?.discardsReplies == false
            else { return }
            log("the connection of client \(remnant.index) is reset with \(remnant.input.count) unread bytes")
            shutDown(remnant, process)
            finishTurn(process, process.threads[remnant.thread])
        }
    }

    /// A worker sends no more replies on a connection, and goes on with the input that it has.
    func shutDown(_ client: Client, _ process: Process) {
        guard let remnant = client.isClosed ? client : hangUp(client), let session = remnant.session else { return }
        guard process.workers[remnant.thread - 1].plane.discardReplies(of: session) else { return remnant.disconnect() }
        schedule(.clientInput(remnant, life: remnant.life), after: 1000)
    }
}
