import CacheNode
import ClusterCore
import Encryption
import PeerProtocol
import Reactor
import Synchronization

/// How other threads reach the replication thread, and what they can read of it.
final class ReplicationPort: Sendable {
    enum Message: Sendable {
        case command(ReplicationCommand)
        /// A connection that a member's replication thread opened; the bytes arrived after its first frame.
        case link(Int32, PeerNumber, Hello, [UInt8], EncryptedConnection.Handed?)
        case keys(KeyRing)
        /// See `PathFinder.relays`.
        case relays([NodeID: NodeID])
        /// Connections follow these members.
        case topology(Topology)
        case stop
    }

    let mailbox = Mailbox<Message>(messagesMax: 1 << 20)
    let turnedAt = Atomic<UInt64>(0)
    /// See `ReplicationPlane.isIdle`.
    let isIdle = Atomic<Bool>(false)
    let windowBytes = Atomic<Int>(0)
    let backoffCount = Atomic<UInt64>(0)
    private let waker: Waker

    init(waker: Waker) {
        self.waker = waker
    }

    func post(_ message: Message) {
        let posting = mailbox.post(message)
        precondition(posting != .full, "the replication thread's mailbox is full: it has not run for very long")
        if posting.needsWake { waker.wake() }
    }

    /// A worker calls this after it has stored the time of its iteration.
    @inline(__always)
    func wakeIfIdle() {
        if isIdle.load(ordering: .relaxed), isIdle.exchange(false, ordering: .acquiringAndReleasing) { waker.wake() }
    }
}
