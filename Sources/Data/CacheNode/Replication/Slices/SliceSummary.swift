import ClusterCore
import SliceTable

/// What requests and passes over all slices need to know of a slice. It is a function of the slice's state, the members
/// and `Inputs`, and `SliceStates` stores it in columns.
struct SliceSummary {
    /// What the node does for clients.
    enum Level {
        case none
        case reads
        /// It serves reads and writes, without replication.
        case alone
        /// It serves reads and writes, which go into streams.
        case replicated
    }

    struct Roles: OptionSet {
        let rawValue: UInt8

        /// The node serves the slice, is about to, or has not finished with it.
        static var leads: Roles { Roles(rawValue: 1) }
        /// The log lists the node among those that have the slice, as the primary or otherwise.
        static var listed: Roles { Roles(rawValue: 2) }
        /// The log names the node as the previous primary of a handoff.
        static var previous: Roles { Roles(rawValue: 4) }
        /// The node follows a stream, and its resync is over.
        static var complete: Roles { Roles(rawValue: 8) }
        /// The log names the node as the primary.
        static var primary: Roles { Roles(rawValue: 16) }
        /// A replica that has accepted this primary's stream has yet to compare its items.
        static var comparing: Roles { Roles(rawValue: 32) }
    }

    /// What a summary depends on besides the slice and the members. After a change, the next tick refreshes all slices.
    struct Inputs {
        /// Writes and reads are recorded even without a stream, for a replica that returns.
        var expectsReplicas = false
        /// Replicas serve reads. A stopping node serves none, because primaries do not wait for its permits to expire.
        var readsAtReplicas = false
    }

    /// The `listener` of a slice that has more than one.
    static var severalPeers: PeerNumber { PeerNumber(.max) }

    private(set) var level = Level.none
    /// The epoch in which the node serves the slice; 0 exactly if `level` is `none`.
    let epoch: UInt32
    /// The slot, plus one, of the replica that may reply in the primary's place; 0 if there is none.
    private(set) var answerer: NodeSlot = 0
    private(set) var roles: Roles = []
    /// How many nodes have the slice according to the log, the primary included; 0 unless `isInvolved`.
    private(set) var inSyncCount: UInt8 = 0
    /// How many replicas this primary resyncs.
    let resyncCount: UInt8
    /// The recipient of the slice's access hints and eviction reports: `none`, one member, or `severalPeers`.
    private(set) var listener = PeerNumber.none
    /// The primary whose stream this node follows; `none` if there is no stream.
    let source: PeerNumber
    /// The stream whose primary may permit this replica to serve reads.
    private(set) var readSource: ReplicaReading.Source?
    /// See `EntryFrame.isTentative`.
    private(set) var areEntriesTentative = false

    /// Whether the node has any role in the slice, or follows a stream. In a large cluster that holds for few slices.
    var isInvolved: Bool { !roles.isEmpty || source != .none }

    init(_ slice: ShardSlice, _ peers: PeerDirectory, _ inputs: Inputs) {
        epoch = slice.servingEpoch
        source = slice.state.source?.peer ?? .none
        resyncCount = UInt8(clamping: slice.state.streams.resyncCount)
        deriveRoles(slice)
        if inputs.readsAtReplicas { deriveReadSource(slice, peers) }
        if epoch > 0 { deriveService(slice, peers, inputs) }
    }

    private mutating func deriveRoles(_ slice: ShardSlice) {
        let view = slice.view
        if view.isPrimary || view.isPrevious || epoch > 0 || slice.state.awaitsReaders { roles.insert(.leads) }
        if view.isInSync { roles.insert(.listed) }
        if view.isPrevious { roles.insert(.previous) }
        if slice.isComplete { roles.insert(.complete) }
        if view.isPrimary { roles.insert(.primary) }
        if slice.state.streams.all.contains(where: { $0.isComparing && $0.isFlowing }) { roles.insert(.comparing) }
        if isInvolved { inSyncCount = UInt8(view.row.inSync.count) }
    }

    private mutating func deriveReadSource(_ slice: ShardSlice, _ peers: PeerDirectory) {
        guard roles.contains([.listed, .complete]), let primary = slice.view.row.primary,
            let stream = slice.state.source?.id, peers[slot: primary].number == source,
            slice.follows(stream, of: source, peers)
        else { return }
        (readSource, listener) = (ReplicaReading.Source(primary: primary, stream: stream), source)
    }

    private mutating func deriveService(_ slice: ShardSlice, _ peers: PeerDirectory, _ inputs: Inputs) {
        let (awaited, streams, awaitsReaders) = (slice.awaitedReplicas, slice.state.streams, slice.state.awaitsReaders)
        for stream in streams.all where stream.isFlowing {
            listener = listener == .none ? stream.peer : Self.severalPeers
        }
        areEntriesTentative = !awaited.isSubset(of: slice.view.row.inSync)
        // Writes need a flowing stream to every awaited replica, or its content would be unknown. A node that is
        // releasing the slice accepts no more writes.
        guard roles.contains(.primary), awaited.allSatisfy({ streams.flowing(to: $0) != nil }) else {
            level = .reads
            return
        }
        let isAlone = awaited.isEmpty && streams.all.isEmpty && !awaitsReaders && !inputs.expectsReplicas
        level = isAlone ? .alone : .replicated
        // A late replica does not reply, because the slice may continue without it first. No replica does while
        // replies wait for read permits, of which it knows nothing.
        guard !awaitsReaders, awaited.count == 1, let replica = awaited.first, !peers[slot: replica].isLate,
            streams.all.contains(where: { $0.replica == replica && !$0.isResyncing })
        else { return }
        answerer = replica + 1
    }
}
