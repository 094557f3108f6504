import Glibc
import Reactor
import Synchronization

/// SIGUSR1 as memcached with `-e` understands it: the node saves its items and exits.
///
/// Scripts send SIGTERM right after it. That must not count as a second signal, which would end the process unsaved.
final class SaveSignal: Sendable {
    private let hasArrived = Atomic(false)
    /// Whether the node has got one more request to stop than SIGTERM and SIGINT account for.
    private let hasExtraStop = Atomic(false)

    /// Call it before the node starts, so that the signal does not kill a process that loads or saves its store.
    init() { signal(SIGUSR1, SIG_IGN) }

    /// Returns whether it is the first one, which stops the node.
    func receive() -> Bool {
        if hasArrived.exchange(true, ordering: .relaxed) { return false }
        hasExtraStop.store(true, ordering: .releasing)
        return true
    }

    /// Whether a repeated request to stop is explained by SIGUSR1. True at most once.
    func excusesSecondStop() -> Bool { hasExtraStop.exchange(false, ordering: .acquiringAndReleasing) }

    /// Call it when the node has ended: from then on, no handler catches SIGTERM.
    func protectSaving() {
        if ProcessSignal.user1.lastSender != nil, ProcessSignal.terminate.lastSender == nil { signal(SIGTERM, SIG_IGN) }
    }
}
