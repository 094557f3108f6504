import CacheStore
import ClusterCore
import PeerProtocol

// Reads at replicas (`reads = nearest`).
//
// Problem. A replica could serve reads itself, but must never return an older value than any client has seen. The
// primary may have continued without this replica, unknown to the replica.
//
// Approach. The primary grants a short read permit (Gray and Cheriton, 1989), which the replica times from its request.
// While it lasts, no write is acknowledged without that replica, even a removed one (`ReaderWatch`). The permit has a
// version below which all replicas have every write. Reads of newer or missing items go to the primary. So a replica
// read is as consistent as one at the primary, and a miss costs nothing extra.
//
// The permit must be valid at a clock reading that follows the request's arrival. The replica then has every write that was
// acknowledged before the request, so the reply may leave at any later time.

enum PermittedRead {
    /// Finds an item under a read permit. What the replica lacks is no miss: the primary is asked.
    @inline(never)
    static func find(_ read: KeyRead, _ core: inout ShardCore, _ turn: inout Turn) -> Lookup<ItemView> {
        let (now, arrival) = (turn.now, turn.context.latestInstant)
        guard case .nearest = core.configuration.reads, RequestFrame.isPlainRead(read.verb, read.options),
            turn.context.mayUsePermits,
            let permit = core.states.permits.permit(core.local(read.slice), now: arrival),
            core.store.row(read.slice).pointee.flushAt == 0
        else { return .elsewhere }
        let leavesNoTrace = read.options.contains(.leavesNoTrace)
        var found = core.store.look(
            hash: read.hash,
            key: read.key,
            leavesNoTrace: leavesNoTrace,
            isPrimary: false,
            now: now
        )
        if found == nil, core.hasDisk {
            switch ShardFeatures.findOnDisk(read, &core, turn) {
            case .hit(let item): found = item
            case .awaitsItem: return .awaitsItem
            case .miss, .elsewhere: break
            }
        }
        guard let item = found,
            permit.pointee.covers(version: item.version, expiry: item.expiry, now: arrival)
                || !core.configuration.rules.replicasReadSettled
        else { return .elsewhere }
        core.counters.replicaReads += 1
        // Only the primary can name the client that recomputes a value.
        guard read.verb == .get || item.metaFlags.isDisjoint(with: [.stale, .won]) else { return .elsewhere }
        return .hit(item)
    }
}
