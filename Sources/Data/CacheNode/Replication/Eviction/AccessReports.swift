import CacheStore
import ClusterCore
import PeerProtocol

// Access hints, from a slice's primary to its replicas, and back where replicas answer reads.
//
// Problem. A replica sees writes but no reads, so it would evict items that its primary keeps, and a failover would
// start with a cold cache. Repeating reads at the replicas would double the cost of every get, and a list of hot keys
// sent at the failover would arrive after the evictions.
//
// Approach. The store records an item's hash whenever a read raises its frequency. That has two bits, so only some
// reads change it. The timer tick sends the hashes to the slice's replicas, which raise the frequency too. Nothing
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

    private static let severalPeers = PeerNumber(.max)

    /// The recipient of each slice's hints: `none`, one member, or `severalPeers`. `copiedCount` is the number of
    /// slices that have one.
    private var listeners: SliceColumn<PeerNumber>
    private var copiedCount = 0
    /// For each slice, the peer number of the primary whose stream this node follows; 0 if there is none.
    private var sources: SliceColumn<UInt32>
    /// When pending hints are sent, however few there are.
    private var accessesDueAt = Instant(nanoseconds: 0)
    private var recent: RecentReads
    private let firstSlice: Int

    init(slices: Range<Int>) {
        listeners = SliceColumn(repeating: .none, count: slices.count)
        sources = SliceColumn(repeating: 0, count: slices.count)
        recent = RecentReads(slices: slices)
        firstSlice = slices.lowerBound
    }

    /// Whether the reads of any slice are reported.
    @inline(__always)
    var hasListeners: Bool { copiedCount > 0 }

    /// The primary whose stream this node follows; `none` if there is no stream.
    func source(_ local: Int) -> PeerNumber { PeerNumber(sources[local]) }

    /// Visits the nodes that receive a slice's access hints.
    @inline(__always)
    func forEachListener(_ local: Int, _ states: UnsafePointer<SliceState>, _ visit: (PeerNumber) -> Void) {
        // Most slices have one replica, and then the slice's state need not be read.
        switch listeners[local] {
        case .none: break
        case Self.severalPeers: for stream in states[local].streams.all where stream.isFlowing { visit(stream.peer) }
        case let peer: visit(peer)
        }
    }

    /// The listener of a slice that this node serves.
    static func listener(of streams: OutStreams) -> PeerNumber {
        var result = PeerNumber.none
        for stream in streams.all where stream.isFlowing {
            result = result == .none ? stream.peer : severalPeers
        }
        return result
    }

    /// Updates the recipient of a slice's hints, after a change of its role or streams.
    ///
    /// - Parameters:
    ///   - source: the primary whose stream this node follows.
    ///   - expectsReplicas: reads are recorded even without a listener, for a replica that returns.
    mutating func update(
        _ local: Int,
        listener peer: PeerNumber,
        source: PeerNumber?,
        expectsReplicas: Bool = false,
        _ store: inout Shard
    ) {
        sources[local] = source?.value ?? 0
        copiedCount += (peer == .none ? 0 : 1) - (listeners[local] == .none ? 0 : 1)
        listeners[local] = peer
        let records = copiedCount > 0 || expectsReplicas
        guard store.recordsAccesses != records else { return }
        // Without replicas, reads are not recorded and so cost nothing extra. Hints that were recorded for former
        // replicas are discarded.
        store.recordsAccesses = records
        store.takeAccesses { _ in }
    }

    /// Makes the next `send` report all reads.
    mutating func hurry() { accessesDueAt = Instant(nanoseconds: 0) }

    /// Sends the pending hints if there are enough of them, or if they are due.
    mutating func send(
        from store: inout Shard,
        _ states: UnsafePointer<SliceState>,
        _ peers: PeerDirectory,
        _ counters: inout ShardPlane.Counters,
        _ turn: inout Turn
    ) {
        let (count, now) = (store.recordedAccessCount, turn.now.instant)
        guard count > 0, count >= Self.accessesBatch || accessesDueAt <= now else { return }
        accessesDueAt = now.advanced(byMilliseconds: Self.accessesMilliseconds)
        var hashes: [UInt64] = []
        store.takeAccesses { hashes = Array($0) }
        for hash in hashes { listeners.prefetch(Slice.index(of: hash) - firstSlice) }
        for hash in hashes { recent.note(hash) }
        // By peer, in order of first appearance. There are few, so a linear search is enough.
        var batches: [(peer: PeerNumber, hashes: [UInt64])] = []
        func note(_ hash: UInt64, for peer: PeerNumber) {
            if let index = batches.firstIndex(where: { $0.peer == peer }) {
                batches[index].hashes.append(hash)
            } else {
                batches.append((peer, [hash]))
            }
        }
        for hash in hashes { forEachListener(Slice.index(of: hash) - firstSlice, states) { note(hash, for: $0) } }
        for batch in batches { Self.tell(batch.peer, batch.hashes, peers, &counters, &turn) }
    }

    /// Sends a slice's recent hints again, to a replica whose resync has just ended.
    @inline(never)
    func repeatHints(
        of slice: Int,
        to peer: PeerNumber,
        _ peers: PeerDirectory,
        _ counters: inout ShardPlane.Counters,
        _ turn: inout Turn
    ) {
        let hashes = recent.hashes(of: slice)
        if !hashes.isEmpty { Self.tell(peer, hashes, peers, &counters, &turn) }
    }

    /// Sends hints, unless the peer is unreachable or congested.
    static func tell(
        _ peer: PeerNumber,
        _ hashes: [UInt64],
        _ peers: PeerDirectory,
        _ counters: inout ShardPlane.Counters,
        _ turn: inout Turn
    ) {
        guard peers[peer]?.isReachable == true, turn.backlog.bytes(for: peer) <= backlogBytesMax else {
            counters.accessesDropped += UInt64(hashes.count)
            return
        }
        counters.accessesSent += UInt64(hashes.count)
        var rest = hashes[...]
        while !rest.isEmpty {
            turn.send(to: .peer(peer)) { AccessesFrame.append(rest.prefix(AccessesFrame.countMax), to: &$0) }
            rest = rest.dropFirst(AccessesFrame.countMax)
        }
    }

    /// Applies a peer's hints, which are all for this shard's slices. They count if the peer is the slice's primary, or
    /// a replica that serves reads. Other hints are outdated and are ignored.
    func receive(
        _ accesses: AccessesFrame,
        _ range: Range<Int>,
        from peer: PeerNumber,
        isReader: Bool,
        _ store: inout Shard,
        _ counters: inout ShardPlane.Counters
    ) {
        for index in range {
            store.prefetchPage(hash: accesses[index])
            sources.prefetch(Slice.index(of: accesses[index]) - firstSlice)
        }
        for index in range { store.prefetchIndex(hash: accesses[index]) }
        for index in range {
            let hash = accesses[index]
            let local = Slice.index(of: hash) - firstSlice
            // From the slice's primary, or from a replica where clients read.
            let isReplica = isReader && (listeners[local] == peer || listeners[local] == Self.severalPeers)
            if sources[local] == peer.value || isReplica {
                counters.accessesReceived += 1
                store.noteAccess(hash: hash)
            } else {
                counters.accessesIgnored += 1
            }
        }
    }
}
