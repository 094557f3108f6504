import ClusterCore
import SliceTable
import Testing

@testable import CacheNode

/// Every sequence of events in a slice with two nodes and two keys, and a list that holds four writes.
@Suite struct ChangedKeysSearchTests {
    enum Step: CaseIterable {
        case writeFirst
        case writeSecond
        case deleteFirst
        case flush
        /// Three writes to another slice push older ones out of the list.
        case writeElsewhere
        case replicaLeaves
        /// The replica becomes primary even if it lacks writes, and the old primary leaves.
        case failover
        case replicaReturns
    }

    private struct Node {
        var items: [UInt64: UInt64] = [:]
        var watermark = StreamWatermark()

        mutating func write(_ hash: UInt64, version: UInt64, isDelete: Bool) {
            if hash == 0 { items = [:] } else { items[hash] = isDelete ? nil : version }
            watermark.add(hash ^ KeyHash.mix(version))
        }
    }

    /// Returns how many keys were repaired from the list; nil if the replica differs from the primary after a repair.
    private func play(_ steps: [Step], rules: ReplicationRules) -> Int? {
        var list = ChangedKeys(countMax: 4, rules: rules)
        var (head, otherHead) = (ChangedKeys.Head(), ChangedKeys.Head())
        var (primary, replica, isAway, repaired) = (Node(), Node(), false, 0)
        for (index, step) in (steps + [.replicaReturns]).enumerated() {
            switch step {
            case .writeFirst, .writeSecond, .deleteFirst, .flush:
                let hash: UInt64 = step == .flush ? 0 : step == .writeSecond ? 2 : 1
                list.record(hash, at: primary.watermark, &head)
                primary.write(hash, version: UInt64(index + 1), isDelete: step == .deleteFirst)
                if !isAway { replica = primary }
            case .writeElsewhere: for _ in 0..<3 { list.record(9, at: StreamWatermark(), &otherHead) }
            case .replicaLeaves: isAway = true
            case .failover: (primary, replica, isAway, head) = (replica, primary, true, ChangedKeys.Head())
            case .replicaReturns:
                if let hashes = list.hashes(since: replica.watermark, until: primary.watermark, head) {
                    for hash in hashes { replica.items[hash] = primary.items[hash] }
                    guard replica.items == primary.items else { return nil }
                    repaired += hashes.count
                }
                (replica, isAway) = (primary, false)
            }
        }
        return repaired
    }

    private func search(depth: Int, rules: ReplicationRules) -> (repaired: Int, harm: [Step]?) {
        let all = Step.allCases
        var repaired = 0
        for number in 0..<(1 << (3 * depth)) {
            let steps = (0..<depth).map { all[number >> (3 * $0) & 7] }
            guard let count = play(steps, rules: rules) else { return (repaired, steps) }
            repaired += count
        }
        return (repaired, nil)
    }

    @Test func `a replica that is repaired from the list equals its primary`() {
        let result = search(depth: 6, rules: .all)
        #expect(result.harm == nil)
        #expect(result.repaired > 0)
    }

    @Test(arguments: [
        [Step.writeFirst, .replicaLeaves, .flush],
        [.replicaLeaves, .writeFirst, .writeElsewhere, .writeSecond],
        [.replicaLeaves, .writeFirst, .failover, .writeSecond, .writeSecond],
    ])
    func `a flush, an overflow and a diverged replica each need the rule`(steps: [Step]) {
        #expect(play(steps, rules: .all) == 0)
        #expect(play(steps, rules: .without(\.repairsFromCompleteList)) == nil)
    }
}
