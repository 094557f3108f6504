import CacheStore
import ClusterCore
import PeerProtocol

// Access hints, from a slice's primary to its replicas, and back where replicas answer reads.
//
// Problem. A replica sees writes and no reads. From writes alone it evicts what its primary keeps, and a takeover would
// begin with a cold cache. The simple ideas fail: asking the replicas to read as well doubles the work of every get, and
// a list of what is hot, sent when the replica takes over, comes after the items have gone.
//
// Idea. The store notes the hash of an item whenever a read raises its frequency, which has two bits and so changes on
// a part of the reads only. The clock's turn takes what was noted and tells whoever replicates the item's slice; there the
// frequency rises in the same way. Nothing waits for a hint: one that is lost, late, repeated or for somebody else
// changes what a replica evicts, never what it answers.

/// Sends a shard's reads to the other nodes that have its slices, and applies theirs.
struct AccessReports: ~Copyable {
    /// Hashes after which they are told at once, and not only when `accessesMilliseconds` have passed. Each time
    /// wakes the replication thread of every replica, while the longer a replica waits the more it evicts that is read.
    static let accessesBatch = 128
    /// For how many milliseconds fewer hashes may wait. Longer: fuller frames, and replicas that lag more.
    static let accessesMilliseconds: UInt64 = 50
    /// Hashes that a replica notes under one hold of its lock, at most.
    static let accessesRunMax = 64
    /// A node for which more bytes than this are unsent gets no hints. It is twice the largest resync window, because a
    /// node evicts most while it resyncs.
    static let backlogBytesMax = 2 * ReplicationConfiguration().resyncWindowBytes.upperBound

    private static let severalPeers = PeerNumber(.max)

    /// To whom the writes of each slice flow that is served here: nobody, one member, or `severalPeers`; and how many have
    /// somebody.
    private var listeners: SliceColumn<PeerNumber>
    private var copiedCount = 0
    /// Whose stream is followed, by the member's number; 0: nobody's.
    private var sources: SliceColumn<UInt32>
    /// When reads that replicas were not told of yet are told, however few.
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

    /// The primary whose stream this node follows; nobody if there is none.
    func source(_ local: Int) -> PeerNumber { PeerNumber(sources[local]) }

    /// Visits the nodes that hear of a slice's reads.
    @inline(__always)
    func forEachListener(_ local: Int, _ states: UnsafePointer<SliceState>, _ visit: (PeerNumber) -> Void) {
        // Most slices have one replica: what else is known of them is not looked at.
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

    /// Follows from a change of role or streams: whether replicas elsewhere have to be told of the slice's reads.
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
        // A shard without replicas elsewhere pays nothing for a read; and what it noted for replicas that are gone is
        // nobody's any more.
        store.recordsAccesses = records
        store.takeAccesses { _ in }
    }

    /// Makes the next `send` report all reads.
    mutating func hurry() { accessesDueAt = Instant(nanoseconds: 0) }

    /// Tells the replicas of what was read since the last time, where that is enough or long enough ago.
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
        // By peer, in the order in which they come up: a few of them, so that looking through all is fine.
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

    /// Reads that a peer has told of, all of this shard's slices. They count where the peer is the primary that this
    /// node replicates, or a replica that answers reads; elsewhere they are late, and nothing follows.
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
