import ClusterCore
import Reactor

/// Accepts a node's connections and completes the handshakes of its peers, so that no number of callers delays the lease.
final class AcceptThread {
    /// Only the accept thread uses these.
    private final class Acceptors {
        let listeners: ListenerGroup
        let clients: ClientAcceptor
        let peers: PeerAcceptor

        init(on loop: EventLoop, shared: SharedState, source: any ClientListenerSource) {
            listeners = ListenerGroup(loop: loop, shared: shared) { shared.control.post(.log($0)) }
            clients = ClientAcceptor(source: source, group: listeners, shared: shared)
            peers = PeerAcceptor(loop: loop, group: listeners, shared: shared) { shared.control.post(.caller($0)) }
        }

        /// Returns the next deadline.
        func advance(to now: Instant) -> Instant {
            clients.advance(to: now)
            listeners.advance(to: now)
            peers.advance(to: now)
            return min(clients.nextDeadline, listeners.nextDeadline, peers.nextDeadline)
        }
    }

    private typealias Job = @Sendable (ClientAcceptor) -> Void

    /// `withClients` waits for each job.
    private let jobs = Mailbox<Job>(messagesMax: 1)
    private let waker: Waker
    /// Nil once it has stopped.
    private var thread: ThreadHandle?

    /// - Parameter kept: the client connections of the previous process.
    init(
        shared: SharedState,
        clusterListener: Int32,
        clients source: any ClientListenerSource,
        kept: InheritedConnections
    ) throws(SystemError) {
        let loop = try EventLoop()
        waker = loop.waker
        let acceptors = Acceptors(on: loop, shared: shared, source: source)
        try acceptors.peers.start(on: clusterListener)
        acceptors.clients.adopt(kept, now: loop.readMonotonicClock())
        if shared.configuration.opensPortFirst { try acceptors.clients.listen() }
        let (parcel, jobs) = (Parcel((loop, acceptors)), jobs)
        thread = try ThreadHandle(name: "henge-accept") {
            let (loop, acceptors) = parcel.open()
            loop.run { now in
                for job in jobs.drain() { job(acceptors.clients) }
                return acceptors.advance(to: now.instant)
            }
            acceptors.peers.relays.closeAll()
        }
    }

    /// Runs `body` on the accept thread and waits for it. Returns nil if the thread has stopped.
    @discardableResult
    func withClients<Value: Sendable>(_ body: @escaping @Sendable (ClientAcceptor) -> Value) -> Value? {
        guard thread != nil else { return nil }
        let result = Promise<Value>()
        if jobs.post({ result.fulfill(body($0)) }).needsWake { waker.wake() }
        return result.wait()
    }

    /// Starts to accept clients.
    func openClients() throws(SystemError) {
        try withClients { clients in Result { () throws(SystemError) in try clients.open() } }?.get()
    }

    /// When it returns, every accepted client is in a worker's mailbox. Listeners that are open stay open.
    func stop() {
        waker.stop()
        thread.take()?.join()
    }
}
