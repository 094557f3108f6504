import CacheStore
import ClusterCore
import PeerProtocol

// Access hints, from a slice's primary to its replicas, and back where replicas answer reads.
//
// Problem. A replica sees writes but no reads, so it would evict items that its primary keeps, and a failover would
// start with a cold cache. Repeating reads at the replicas would double the cost of every get, and a list of hot keys
// sent at the failover would arrive after the evictions.
//
// Approach. The store records an item's hash for its first three reads, and then about ten times in a turnover of the
// memory. The timer tick sends the hashes to the slice's replicas, which count each as a read. Nothing
// waits for a hint: a lost, late, duplicate or misdirected one affects what a replica evicts, never which value it
// returns.

/// Sends a shard's reads to the other nodes that have its slices, and applies theirs.
struct AccessReports: ~Copyable {
    /// This many hashes are sent without waiting for `accessesMilliseconds`. Each batch wakes the replication thread of
    /// every replica, but the longer hints are delayed, the more hot items a replica evicts.
    static let accessesBatch = 128
    /// For how many milliseconds fewer hashes may wait. Longer: fuller frames, and replicas that lag more.
    static let accessesMilliseconds: UInt64 = 50
    /// The most hints that a replica applies per lock acquisition.
    static let accessesRunMax = 64
    /// A node for which more bytes than this are unsent gets no hints. It is twice the largest resync window, because a
    /// node evicts most while it resyncs.
    static let backlogBytesMax = 2 * ReplicationConfiguration().resyncWindowBytes.upperBound

    /// When pending hints are sent, however few there are.
    private var accessesDueAt = Instant(nanoseconds: 0)
    private var recent: RecentReads

    init(slices: Range<Int>) { recent = RecentReads(slices: slices) }

    /// Makes the next `send` report all reads.
    mutating func hurry() { accessesDueAt = Instant(nanoseconds: 0) }

    /// Sends the pending hints if there are enough of them, or if they are due.
    mutating func send(_ core: inout ShardCore, _ turn: inout Turn) {
        let (count, now) = (core.store.recordedAccessCount, turn.now.instant)
        guard count > 0, count >= Self.accessesBatch || accessesDueAt <= now else { return }
        accessesDueAt = now.advanced(byMilliseconds: Self.accessesMilliseconds)
        var hashes: [UInt64] = []
        core.store.takeAccesses { hashes = Array($0) }
        for hash in hashes { core.states.prefetchListener(core.local(ofKey: hash)) }
        for hash in hashes { recent.note(hash) }
        var batches = PeerBatches<UInt64>()
        for hash in hashes { core.states.forEachListener(core.local(ofKey: hash)) { batches.add(hash, for: $0) } }
        for (peer, hashes) in batches.all { Self.send(hashes, to: peer, &core, &turn) }
    }

    /// Sends a replica's pending hints for one key, ahead of a request for that key and on its link.
    ///
    /// The request may ask whether the item has been read, or replace it, and a later hint would count for the new value.
    static func sendReads(of hash: UInt64, to primary: PeerNumber, _ core: inout ShardCore, _ turn: inout Turn) {
        let count = core.store.takeAccesses(of: hash, amongLatest: accessesBatch)
        if count > 0 { send(Array(repeating: hash, count: count), to: primary, &core, &turn) }
    }

    /// Sends a slice's recent hints again, to a replica whose resync has just ended.
    @inline(never)
    func repeatHints(of slice: Int, to peer: PeerNumber, _ core: inout ShardCore, _ turn: inout Turn) {
        let hashes = recent.hashes(of: slice)
        if !hashes.isEmpty { Self.send(hashes, to: peer, &core, &turn) }
    }

    /// Whether a peer gets hints and eviction reports now. It does not if it is unreachable or congested.
    static func mayReport(to peer: PeerNumber, _ peers: PeerDirectory, _ turn: borrowing Turn) -> Bool {
        peers[peer]?.isReachable == true && turn.backlog.bytes(for: peer) <= backlogBytesMax
    }

    static func send(_ hashes: [UInt64], to peer: PeerNumber, _ core: inout ShardCore, _ turn: inout Turn) {
        guard mayReport(to: peer, core.peers, turn) else {
            core.counters.accessesDropped += UInt64(hashes.count)
            return
        }
        core.counters.accessesSent += UInt64(hashes.count)
        var rest = hashes[...]
        while !rest.isEmpty {
            turn.send(to: .peer(peer)) { AccessesFrame.append(rest.prefix(AccessesFrame.countMax), to: &$0) }
            rest = rest.dropFirst(AccessesFrame.countMax)
        }
    }

    /// Applies a peer's hints, which are all for this shard's slices. They count if the peer is the slice's primary, or
    /// a replica that serves reads. Other hints are outdated and are ignored.
    static func receive(
        _ accesses: AccessesFrame,
        _ range: Range<Int>,
        from peer: PeerNumber,
        isReader: Bool,
        _ core: inout ShardCore,
        _ now: Now
    ) {
        for index in range {
            core.store.prefetchPage(hash: accesses[index])
            core.states.prefetchSource(core.local(ofKey: accesses[index]))
        }
        for index in range { core.store.prefetchIndex(hash: accesses[index]) }
        for index in range { core.store.prefetchItem(hash: accesses[index]) }
        for index in range {
            let hash = accesses[index]
            let local = core.local(ofKey: hash)
            let isReplica =
                isReader
                && (core.states.listener(local) == peer || core.states.listener(local) == SliceSummary.severalPeers)
            let isPrimary = core.states.source(local) == peer
            if isPrimary || isReplica {
                core.counters.accessesReceived += 1
                core.store.noteAccess(hash: hash, isPrimary: !isPrimary, now: now)
            } else {
                core.counters.accessesIgnored += 1
            }
        }
    }
}

/// Reports, grouped by their recipients in the order of first appearance. There are few, so a linear search is enough.
struct PeerBatches<Report> {
    private(set) var all: [(peer: PeerNumber, reports: [Report])] = []

    mutating func add(_ report: Report, for peer: PeerNumber) {
        if let index = all.firstIndex(where: { $0.peer == peer }) {
            all[index].reports.append(report)
        } else {
            all.append((peer, [report]))
        }
    }
}
