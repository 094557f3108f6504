import ClusterCore
import SliceTable

/// Where a key lives.
package struct KeyPlacement: Sendable {
    package var hash: UInt64
    package var slice: Int
    package var epoch: UInt32
    /// Names; the primary is nil while there is none.
    package var primary: String?
    package var successors: [String]
    /// Replicas that have every acknowledged write, the primary's own included.
    package var inSync: Int
    /// The desired owners that are not in sync yet.
    package var resyncing: [String]
    /// When the cluster last flushed its items after an outage, in Unix milliseconds.
    package var outageFlushedAt: UInt64?

    init(_ key: [UInt8], _ table: SliceTable, _ publisher: TopologyPublisher, _ peers: PeerTable, _ ring: DesiredRing) {
        hash = KeyHash.hash(key)
        slice = Slice.index(of: hash)
        let (row, number) = (table[slice], publisher.primaries[slice])
        let others = row.inSync.compactMap { peers.number(of: table.nodeGeneration(in: $0)) }.filter { $0 != number }
        (epoch, inSync) = (row.epoch, row.inSync.count)
        outageFlushedAt = table.outages.lastFlush?.endedUnixMilliseconds
        primary = number == .none ? nil : peers[number].name
        successors = others.map { peers[$0].name }
        resyncing = ring.owners(of: slice).filter { $0 != .none && $0 != number && !others.contains($0) }
            .map { peers[$0].name }
    }
}
