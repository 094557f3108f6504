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
        /// A read-only admin request, which runs on the control thread.
        case ask(@Sendable (inout ControlPlane, Now) -> Void)
        /// An admin request for another member. The reply is nil if there is no such member, and `.some(nil)` if it
        /// does not respond.
        case inquire(node: String, target: String, reply: @Sendable (PeerAnswer??) -> Void)
        /// A gateway's `GatewayNews.question`. The reply is nil if no node responds.
        case question(tenant: String, key: [UInt8], reply: @Sendable (PeerAnswer?) -> Void)
        /// This node's response to another member's admin request.
        case answered(id: UInt64, PeerAnswer, to: PeerNumber)
        /// Starts or cancels a drain.
        case order(NodeOrder, node: String, by: String, reply: @Sendable (OrderOutcome) -> Void)
        /// Forgets a member that will not return.
        case forget(node: String, reply: @Sendable (OrderOutcome) -> Void)
        /// Forces a bootstrap without the silent seeds.
        case form(reply: @Sendable (OrderOutcome) -> Void)
        /// Finalizes, holds or resumes the upgrade.
        case upgrade(UpgradeOrder, reply: @Sendable (OrderOutcome) -> Void)
        /// Changes the cluster keys.
        case keys(KeyRingChange, reply: @Sendable (OrderOutcome) -> Void)
        /// The key ring is on disk.
        case stored(KeyRing)
        /// A write of the cluster log is on disk.
        case logStored(number: Int)
        case logReplaced
        case logFailed
        case ringBuilt(RingOrder.Result)
        /// A worker has no unsent reply from before the `confirm` message.
        case confirmed
        /// The node's next generation is on disk.
        case begin(generation: UInt64)
        /// Ends a rebalance pause. The reply lists the notified members.
        case resumeRebalancing(reply: @Sendable (RebalanceResumption) -> Void)
        /// Reloads the settings. `requester` is the client request that waits for it, if any.
        case reload(requester: UInt64?)
        /// New settings for the control plane to apply.
        case settings(LiveSettings)
        /// Checks all members. The reply is nil if the node has stopped.
        case doctorCheck(reply: @Sendable (DoctorCheck?) -> Void)
        /// The next stop hands off, whatever the settings say.
        case stopByHandoff
        /// See `NodeEnd.startsAgain`.
        case startAgain(String)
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
