import CacheNode
import ClusterControl
import ClusterCore
import Encryption
import PeerProtocol
import Reactor

/// How other threads reach the control loop.
final class ControlPort: Sendable {
    enum Message: Sendable {
        case signals([ReplicationSignal])
        /// Another thread has something for the log.
        case log(NodeEvent)
        case caller(ArrivingPeer)
        /// See `PathFinder.suspect`.
        case suspect(PeerNumber)
        case connection(peer: PeerNumber, worker: UInt8, isUp: Bool)
        /// A connection that a member opened to a worker has ended, or begins.
        case interruption(from: PeerNumber)
        /// An administrator's question; the answer is given from the control thread.
        case ask(@Sendable (inout ControlPlane, Now) -> Void)
        /// A question to another member's admin port, and its answer; nil where there is no such member, `.some(nil)` where it
        /// is silent.
        case inquire(node: String, target: String, reply: @Sendable (PeerAnswer??) -> Void)
        /// What this node's admin port says to another member.
        case answered(id: UInt64, PeerAnswer, to: PeerNumber)
        /// A drain, its way back, and the answer.
        case order(NodeOrder, node: String, by: String, reply: @Sendable (OrderOutcome) -> Void)
        /// The word that a member will not return, and the answer.
        case forget(node: String, reply: @Sendable (OrderOutcome) -> Void)
        /// The word to form a cluster without a majority of the seeds, and the answer.
        case form(reply: @Sendable (OrderOutcome) -> Void)
        /// An order to finalize, hold or resume the upgrade, and the answer.
        case upgrade(UpgradeOrder, reply: @Sendable (OrderOutcome) -> Void)
        /// A change of the cluster keys, and the answer.
        case keys(KeyRingChange, reply: @Sendable (OrderOutcome) -> Void)
        /// The key ring is on disk.
        case stored(KeyRing)
        /// A write of the cluster log is on disk.
        case logStored(number: Int)
        case logReplaced
        case logFailed
        case ringBuilt(RingOrder.Result)
        /// A worker has nothing under way that it answered before it was asked.
        case confirmed
        /// The node's next generation is on disk.
        case begin(generation: UInt64)
        /// The word that removals from the ring wait no longer, and who was told.
        case resumeRebalancing(reply: @Sendable (RebalanceResumption) -> Void)
        /// Read the settings again; and the request that asks for it, where one does.
        case reload(requester: UInt64?)
        /// These hold now; the control plane follows.
        case settings(LiveSettings)
        /// The wish to check all members; nil where the node has stopped.
        case doctorCheck(reply: @Sendable (DoctorCheck?) -> Void)
        /// The next stop hands off, whatever the settings say.
        case stopByHandoff
        /// A worker has no request in flight in the pause with that number.
        case paused(number: Int)
        /// Begins a hot restart; the reply says why not.
        case restart(keepsStore: Bool, mayLoseItems: Bool, reply: @Sendable (String?) -> Void)
        case stop
    }

    let mailbox = Mailbox<Message>(messagesMax: 1 << 20)
    let waker: Waker

    init(waker: Waker) {
        self.waker = waker
    }

    func post(_ message: Message) {
        let posting = mailbox.post(message)
        precondition(posting != .full, "the control loop's mailbox is full: it has not turned for very long")
        if posting.needsWake { waker.wake() }
    }
}
