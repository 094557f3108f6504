// Raft assumes that a committed entry is never lost. Restoring the data directories of a quorum breaks that: the
// restored voters commit other entries at indices that the remaining nodes have applied, and Raft does not notice.
//
// Every message therefore carries the sender's applied index and a digest of its table (`LogStamp`). Of two nodes, the one
// that is ahead compares that with its own digest at the same index. It may not remember an index that far back, so both
// also compare generations, which only rise along one log: a restored node has restarted, and only its own side of the
// fork has recorded that.

import ClusterCore
import Leases
import SliceTable

/// Decides whether another node's log is the same as this node's.
struct ForkDetector: Sendable {
    enum Finding: Equatable {
        /// The other node's table is one that this node has had.
        case same
        /// Nothing contradicts, but the other node is ahead or too far behind to compare.
        case unknown
        case forked
    }

    /// Digests that are kept; the older half is dropped when there are more.
    static let digestsMax = 16_384

    private var firstIndex: UInt64
    /// One for each index from `firstIndex` to the applied one.
    private var digests: [UInt64]
    /// The applied index when each recent ping was sent.
    private var pings: [(number: UInt64, appliedIndex: UInt64)] = []

    init(at point: LogStamp.Point) {
        firstIndex = point.index
        digests = [point.digest]
    }

    var applied: LogStamp.Point {
        LogStamp.Point(index: firstIndex + UInt64(digests.count) - 1, digest: digests[digests.count - 1])
    }

    /// An entry was applied, or a snapshot installed.
    mutating func note(_ point: LogStamp.Point) {
        guard point.index == applied.index + 1 else {
            (firstIndex, digests) = (point.index, [point.digest])
            return
        }
        if digests.count == Self.digestsMax {
            digests.removeFirst(Self.digestsMax / 2)
            firstIndex += UInt64(Self.digestsMax / 2)
        }
        digests.append(point.digest)
    }

    private func digest(at index: UInt64) -> UInt64? {
        index >= firstIndex && index <= applied.index ? digests[Int(index - firstIndex)] : nil
    }

    /// Compares the stamp of a node in the same branch with this node's history and present table.
    func compare(_ stamp: LogStamp, from sender: NodeID, own: NodeID, _ table: SliceTable) -> Finding {
        guard stamp.applied.index > 0, applied.index > 0 else { return .unknown }
        if let disputed = stamp.disputed, digest(at: disputed.index) == disputed.digest { return .forked }
        if let digest = digest(at: stamp.applied.index) { return digest == stamp.applied.digest ? .same : .forked }
        let generations = [
            (stamp.senderGeneration, table.newestGeneration(of: sender)),
            (stamp.receiverGeneration, table.newestGeneration(of: own)),
        ]
        let isAhead = stamp.applied.index > applied.index
        return generations.contains { theirs, ours in isAhead ? theirs < ours : theirs > ours } ? .forked : .unknown
    }

    mutating func notePing(_ number: UInt64) {
        pings = pings.suffix(ServingLease.pingsMax - 1).filter { $0.number < number } + [(number, applied.index)]
    }

    /// Whether a voter's answer to a ping may count towards a lease: its log must reach as far as this node had applied.
    ///
    /// A quorum always has every committed entry. A restored quorum does not, and is about to reassign this node's slices.
    func mayCount(answerTo number: UInt64, _ stamp: LogStamp) -> Bool {
        guard let ping = pings.first(where: { $0.number == number }) else { return false }
        return max(stamp.applied.index, stamp.lastIndex) >= ping.appliedIndex
    }
}
