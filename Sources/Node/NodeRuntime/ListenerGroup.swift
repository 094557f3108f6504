import ClusterCore
import Reactor
import Synchronization

/// The listeners that one loop watches. They pause together when descriptors or memory run out.
final class ListenerGroup {
    /// How long accepting pauses where descriptors or memory ran out.
    static let acceptPauseMilliseconds: UInt64 = 100
    /// The minimum interval between log lines about such a pause.
    static let acceptLogMilliseconds: UInt64 = 10_000

    private let loop: EventLoop
    private let shared: SharedState
    private let log: (NodeEvent) -> Void
    private var registrations: [Int32: Registration] = [:]
    private var acceptAgainAt: Instant?
    private var acceptLoggedAt: Instant?

    init(loop: EventLoop, shared: SharedState, log: @escaping (NodeEvent) -> Void) {
        self.loop = loop
        self.shared = shared
        self.log = log
    }

    /// When `advance` has something to do.
    var nextDeadline: Instant { acceptAgainAt ?? .distantFuture }

    /// Calls `ready` while connections wait on the listener; `ready` takes them with `accept`.
    func add(_ listener: Int32, ready: @escaping () -> Void) throws(SystemError) {
        registrations[listener] = try loop.add(listener, interest: .readable, handler: Callback(ready))
    }

    /// To be called before the listener is closed.
    func remove(_ listener: Int32) {
        if let registration = registrations.removeValue(forKey: listener) { loop.remove(registration) }
    }

    /// The next connection; nil if none waits or accepting has to pause.
    func accept(from listener: Int32) -> Int32? {
        switch try? Socket.accept(from: listener) {
        case .connection(let descriptor, _): return descriptor
        case .exhausted(let error):
            pauseAccepting("\(error)")
            return nil
        case nil:
            pauseAccepting("a listener failed")
            return nil
        case .wouldBlock: return nil
        }
    }

    /// Leaves new connections in the kernel's queues for a while, when descriptors or memory have run out. All
    /// listeners pause, because any that stayed registered would wake the loop again at once.
    private func pauseAccepting(_ reason: String) {
        shared.counters.acceptPauses.add(1, ordering: .relaxed)
        let now = loop.now.instant
        if acceptLoggedAt.map({ now.milliseconds(since: $0) >= Self.acceptLogMilliseconds }) ?? true {
            acceptLoggedAt = now
            log(.acceptPaused(reason))
        }
        acceptAgainAt = now.advanced(byMilliseconds: Self.acceptPauseMilliseconds)
        watchListeners([])
    }

    /// Ends a pause that is over.
    func advance(to now: Instant) {
        guard let at = acceptAgainAt, at <= now else { return }
        acceptAgainAt = nil
        watchListeners(.readable)
    }

    private func watchListeners(_ interest: Interest) {
        for registration in registrations.values { loop.change(registration, interest: interest) }
    }
}
