import CacheNode
import ClusterCore
import ClusterLog
import PeerProtocol
import SliceTable

// Reads at copies: this node asks holders for leave, and gives it. What follows for slices is the shards' (`ShardPlane+Reads`).

extension ControlPlane {
    var mayRequestReads: Bool {
        configuration.replication.reads == .nearest && !localLog.isBeingReplaced && !lifecycle.isStopping
    }

    /// Asks the holders of what clients read here for another while.
    func requestReads(_ call: inout ControlCall) {
        let now = call.now.instant
        var holders: Set<NodeSlot> = []
        shards.withEach { holders.formUnion($0.beginReadRequest(now: now)) }
        for holder in holders.sorted() { tellApplied(to: holder, askedAt: now, &call.turn) }
    }

    /// Tells another node how far this one knows the log.
    func tellApplied(to slot: NodeSlot, askedAt: Instant? = nil, _ turn: inout Turn) {
        guard let number = peers.number(of: log.table.life(in: slot)), number != Self.own,
            peers[number].isControlConnected
        else { return }
        let request = ReadRequest(askedAt: askedAt, appliedIndex: log.appliedIndex, branch: log.table.branches.mark)
        turn.send(.readRequest(request), to: number)
    }

    mutating func receive(_ request: ReadRequest, from index: Int, _ call: inout ControlCall) {
        guard !localLog.isBeingReplaced, request.branch == log.table.branches.mark,
            let copy = log.table.slot(of: peers[index].life)
        else { return }
        withShards(&call) { $0.noteReader(copy, appliedIndex: request.appliedIndex, &$1) }
        guard let askedAt = request.askedAt, leaseUntil > call.now.instant, !lifecycle.isStopping else { return }
        let now = call.now
        var settled = UInt64.max
        for shard in 0..<shards.count {
            let version = shards.withShard(shard) {
                $0.permitReads(at: copy, appliedIndex: request.appliedIndex, now)
            }
            guard let version else { return }
            settled = min(settled, version)
        }
        let permit = ReadPermit(askedAt: askedAt, settledVersion: settled, unixMilliseconds: now.unixMilliseconds)
        call.turn.send(.readPermit(permit), to: PeerNumber(UInt32(index)))
    }

    mutating func receive(_ permit: ReadPermit, from index: Int, _ call: inout ControlCall) {
        guard permit.askedAt <= call.now.instant, let holder = log.table.slot(of: peers[index].life) else { return }
        shards.withEach { $0.take(permit, from: holder) }
    }
}
