import CacheNode
import ClusterCore
import ClusterLog
import PeerProtocol
import SliceTable

/// Routes the requests and permits for reads at replicas. They travel on the control lane, where nodes have peer numbers,
/// and the replication plane makes and takes them, where nodes have slots.
enum ReadRouting {
    static func send(_ request: ReadRequest, to slot: NodeSlot, _ cluster: borrowing ClusterState, _ turn: inout Turn) {
        guard let number = cluster.peers.number(of: cluster.log.table.nodeGeneration(in: slot)),
            number != PeerTable.ownNumber,
            cluster.peers[number].isControlConnected
        else { return }
        turn.send(.readRequest(request), to: number)
    }

    static func receive(
        _ request: ReadRequest,
        from index: Int,
        _ cluster: borrowing ClusterState,
        _ call: inout ControlCall
    ) {
        guard !cluster.localLog.isBeingReplaced, request.branch == cluster.log.table.branches.branchID,
            let slot = cluster.log.table.slot(of: cluster.peers[index].nodeGeneration)
        else { return }
        call.send(.readRequest(request, from: PeerNumber(UInt32(index)), slot: slot))
    }

    static func receive(
        _ permit: ReadPermit,
        from index: Int,
        _ cluster: borrowing ClusterState,
        _ call: inout ControlCall
    ) {
        guard permit.askedAt <= call.now.instant,
            let primary = cluster.log.table.slot(of: cluster.peers[index].nodeGeneration)
        else {
            return
        }
        call.send(.readPermit(permit, from: primary))
    }
}
