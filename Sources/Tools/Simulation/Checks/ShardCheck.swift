import CacheNode

/// Has a node's shards verify themselves: the changed slices after each event, and all slices once a second.
struct ShardCheck {
    private static let completeIntervalNanoseconds: UInt64 = 1_000_000_000

    private var completeAt: UInt64 = 0
    /// A shard that has failed would fail after each further event.
    private var hasFailed = false

    /// Returns the first violation of the process, once.
    mutating func run(_ shards: ShardTable, at time: UInt64) -> ShardViolation? {
        guard !hasFailed else { return nil }
        let isComplete = time >= completeAt
        if isComplete { completeAt = time + Self.completeIntervalNanoseconds }
        for index in 0..<shards.count {
            let shard = shards.lock(index)
            defer { shards.unlock(index) }
            do {
                try shard.pointee.verify(isComplete: isComplete)
            } catch {
                hasFailed = true
                return error
            }
        }
        return nil
    }
}

extension World {
    func verifyShards(of process: Process) {
        removalCheck.run(after: process, in: self)
        guard let violation = process.shardCheck.run(process.shards, at: time) else { return }
        let state = violation.slice.map { slice in
            " in slice \(slice): " + process.shards.withShard(process.shards.index(of: slice)) { $0.describe(slice) }
        }
        fail("SHARD INVARIANT: \(process.node.name) breaks \(violation.invariants)\(state ?? "")")
    }
}
