import CacheStore
import ClusterCore
import PeerProtocol

/// A shard's part in flushes by prefix: it paces the `FlushSweep`, and passes rules on outside the order of writes.
struct ShardFlushes {
    /// The work under one hold of the lock, in items. Each takes 50 to 200 ns.
    private static let stepItemsMax = 256
    /// The sweep makes up for at most this much time in which it has not run.
    private static let burstMilliseconds: UInt64 = 20
    /// A round for one tenant's rules is stretched towards this time, by this factor at most. It costs as much for one rule as for
    /// many, so a tenant that flushes often would otherwise keep the sweep running at its full rate.
    private static let tenantRoundNanoseconds: UInt64 = 2_500_000_000
    private static let stretchMax: UInt64 = 8
    /// The pause after a round that has skipped an item.
    private static let retryMilliseconds: UInt64 = 1000

    private var sweep = FlushSweep()
    /// The time that the work so far takes at the configured rate. The sweep goes on when that has passed.
    private var dueAt = Instant(nanoseconds: 0)
    /// Whether a `DiskJob` reads the sweep's unread items.
    private var awaitsRecords = false
    private var hasRoundEnded = false
    /// The last rule of the cluster log. This node may apply it before a slice's primary does.
    private var logRule: FlushRule?

    // MARK: - The sweep

    /// Takes one step. Returns whether another one is due now.
    mutating func advance(_ disk: inout ShardDisk, _ core: inout ShardCore, now: Instant) -> Bool {
        guard !awaitsRecords, !core.store.flushRules.isEmpty else { return false }
        if dueAt <= now, !hasRoundEnded {
            let itemNanoseconds = itemNanoseconds(core)
            dueAt = max(
                dueAt,
                Instant(nanoseconds: now.nanoseconds - min(now.nanoseconds, Self.burstMilliseconds * 1_000_000))
            )
            let budget = min(Self.stepItemsMax, Int(now.nanoseconds(since: dueAt) / itemNanoseconds) + 1)
            if let work = sweep.advance(&core.store, budget: budget, lost: { disk.repairs.beginInBackground($0) }) {
                dueAt = dueAt.advanced(byNanoseconds: UInt64(work) * itemNanoseconds)
                return true
            }
            hasRoundEnded = true
        }
        if sweep.unread.isEmpty {
            confirm(nil, &core, now: now)
        } else {
            awaitsRecords = disk.request(sweep.unread, for: .flushSweep, core)
        }
        return false
    }

    private func itemNanoseconds(_ core: borrowing ShardCore) -> UInt64 {
        let shardCount = UInt64(Slice.count / core.slices.count)
        let fastest = max(1, shardCount * 1_000_000_000 / core.configuration.flushSweepItemsPerSecond)
        guard let work = sweep.unhurriedWork(core.store) else { return fastest }
        return min(max(fastest, Self.tenantRoundNanoseconds / UInt64(work)), Self.stretchMax * fastest)
    }

    /// Continues with the records that the sweep has asked for, if any.
    mutating func confirm(_ records: DiskBatch?, _ core: inout ShardCore, now: Instant) {
        core.counters.flushSweepReads += UInt64(sweep.unread.count)
        sweep.confirm(&core.store, records: records)
        awaitsRecords = false
        guard exchange(&hasRoundEnded, with: false) else { return }
        if sweep.hasSkipped { dueAt = now.advanced(byMilliseconds: Self.retryMilliseconds) }
        sweep.beginRound()
    }

    // MARK: - Flushes of an earlier primary

    /// Forgets a slice's flushes if one may hide writes of its primary, and returns whether it did.
    ///
    /// A primary stamps its writes above the flushes that it knows. But one that started without its items, or in another
    /// branch of the log, knows none of this node's, and its time may be behind them.
    func forgetFlushes(of slice: Int, beyond primary: SliceVersions, _ core: inout ShardCore) -> Bool {
        let flushed = max(primary.flushVersion, primary.flushAt << 16)
        let isForeign =
            core.store.row(slice).pointee.flushVersion > flushed
            || core.store.flushRules[slice].contains { $0.version > primary.floor && $0.version != logRule?.version }
        guard isForeign, core.configuration.rules.forgetsForeignFlushes else { return false }
        core.store.forgetFlushes(slice: slice)
        if let logRule { core.store.flush(slice: slice, by: logRule) }
        return true
    }

    // MARK: - Rules that are no writes

    /// Sends rules on one stream, without moving the watermark.
    static func send(_ rules: [FlushRule], of slice: ShardSlice, on stream: Int, _ turn: inout Turn) {
        guard !rules.isEmpty else { return }
        slice.send(.flushRules, on: stream, &turn) { for rule in rules { rule.append(to: &$0) } }
    }

    /// Applies what `send` has sent.
    static func apply(_ reader: inout ByteReader, to slice: ShardSlice, _ core: inout ShardCore) throws(MalformedBytes)
    {
        while reader.remaining > 0 { core.store.flush(slice: slice.number, by: try FlushRule(&reader)) }
    }

    /// Applies a rule of the cluster log to all slices, whatever this node's role in them.
    ///
    /// Every node does so by itself. But a replica may have swept before the items arrive that this node has sent until now,
    /// so the rule follows those.
    mutating func applyToAllSlices(_ rule: FlushRule, _ core: inout ShardCore, _ turn: inout Turn) {
        logRule = rule
        for number in core.slices { core.store.flush(slice: number, by: rule) }
        for local in core.states.involved {
            let slice = core.states[local]
            for (index, stream) in slice.state.streams.all.enumerated() where stream.isFlowing {
                Self.send([rule], of: slice, on: index, &turn)
            }
        }
    }
}
