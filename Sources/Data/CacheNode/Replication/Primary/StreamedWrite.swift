import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

/// The header of a write that a primary sends to its replicas.
struct StreamedWrite {
    /// 0 if the write has no single key.
    let hash: UInt64
    /// The first number in the payload.
    let version: UInt64
    /// The outcome that replicas record, for a retry after a failover.
    var request: CarriedOut?
    /// The coordinator to which a replica replies directly.
    var requester: Requester?
    /// Why the write has removed its key, if it has.
    var removal = RemovalReason.unknown

    /// Adds the write to the watermark and to every flowing stream of the slice. Returns whether its reply must wait.
    ///
    /// - Parameter payload: encodes the write, and is called at most once.
    @inline(__always)
    func send(
        _ slice: ShardSlice,
        _ core: inout ShardCore,
        _ turn: inout Turn,
        _ payload: (borrowing Shard, inout ByteBuffer) -> EntryFrame.Kind
    ) -> Bool {
        let answerer = core.states.answerer(slice.local)
        slice.sendWrite(request: request, requester: requester, answerer: answerer, removal: removal.rawValue, &turn) {
            payload(core.store, &$0)
        }
        core.changes.record(hash, at: slice.watermark, &slice.changes)
        // A replica acknowledges it to the `requester`, or shows it during a failover, before this node hears of that.
        slice.countWrite(
            EntryFrame.digest(hash: hash, version: version),
            isAnsweredByReplica: core.configuration.rules.countsReplicaReplies
        )
        return slice.state.awaitsReaders || slice.acknowledgedPosition < slice.watermark.position
    }
}
