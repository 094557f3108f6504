import CacheNode
import ClusterCore
import ClusterLog
import PeerProtocol
import SliceTable

// Reads at replicas: requests and permits travel on the control lane, and the replication plane makes and takes them.

extension ControlPlane {
    func send(_ request: ReadRequest, to slot: NodeSlot, _ turn: inout Turn) {
        guard let number = peers.number(of: log.table.nodeGeneration(in: slot)), number != Self.own,
            peers[number].isControlConnected
        else { return }
        turn.send(.readRequest(request), to: number)
    }

    func receive(_ request: ReadRequest, from index: Int, _ call: inout ControlCall) {
        guard !localLog.isBeingReplaced, request.branch == log.table.branches.branchID,
            let slot = log.table.slot(of: peers[index].nodeGeneration)
        else { return }
        call.send(.readRequest(request, from: PeerNumber(UInt32(index)), slot: slot))
    }

    func receive(_ permit: ReadPermit, from index: Int, _ call: inout ControlCall) {
        guard permit.askedAt <= call.now.instant, let primary = log.table.slot(of: peers[index].nodeGeneration) else {
            return
        }
        if !recovery.review.withholdsService(now: call.now.instant) { call.send(.readPermit(permit, from: primary)) }
    }
}
