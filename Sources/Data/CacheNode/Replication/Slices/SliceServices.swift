import ClusterCore
import SliceTable

/// How this node serves each slice of a shard. It is derived from the slices' states, and read first by every request.
struct SliceServices: ~Copyable {
    enum Level {
        case none
        case reads
        /// Reads and writes, without replication.
        case alone
        /// Reads and writes, which go into streams.
        case replicated
    }

    private var levels: SliceColumn<Level>
    /// The epoch in which each slice is served; 0 if it is not served.
    private var epochs: SliceColumn<UInt32>
    /// For each slice, the slot plus one of its only awaited replica, if that follows its stream; otherwise 0.
    private var answerers: SliceColumn<NodeSlot>

    init(slices: Int) {
        levels = SliceColumn(repeating: .none, count: slices)
        epochs = SliceColumn(repeating: 0, count: slices)
        answerers = SliceColumn(repeating: 0, count: slices)
    }

    @inline(__always)
    func level(_ local: Int) -> Level { levels[local] }

    /// 0 if the slice is not served.
    @inline(__always)
    func epoch(_ local: Int) -> UInt32 { epochs[local] }

    /// The slot, plus one, of the replica that may reply in the primary's place; 0 if there is none.
    @inline(__always)
    func answerer(_ local: Int) -> NodeSlot { answerers[local] }

    @inline(__always)
    var epochsAddress: UnsafePointer<UInt32> { epochs.baseAddress }

    @inline(__always)
    func prefetchLevel(_ local: Int) { levels.prefetch(local) }

    @inline(__always)
    func prefetchAnswerer(_ local: Int) { answerers.prefetch(local) }

    /// Derives a slice's service from its state. Returns whether its level or epoch has changed.
    ///
    /// Writes at the level `alone` bypass the keeper, so its watermark is invalidated when the slice reaches that level.
    ///
    /// - Parameter expectsReplicas: writes are counted even without a stream, for a replica that returns.
    mutating func refresh(
        _ local: Int,
        _ state: inout SliceState,
        _ peers: PeerDirectory,
        nodeGeneration: NodeGeneration,
        expectsReplicas: Bool = false
    ) -> Bool {
        let epoch = state.servingEpoch
        var level = Level.none
        let awaited = epoch > 0 ? state.awaitedReplicas : SlotSet()
        if epoch > 0 {
            // Writes need a flowing stream to every awaited replica, or its content would be unknown. A node that is
            // releasing the slice accepts no more writes.
            let areAllFlowing = awaited.allSatisfy { state.streams.flowing(to: $0) != nil }
            if !state.view.isPrimary || !areAllFlowing {
                level = .reads
            } else {
                let isAlone = awaited.isEmpty && state.streams.all.isEmpty && !state.awaitsReaders && !expectsReplicas
                level = isAlone ? .alone : .replicated
            }
        }
        answerers[local] = level == .replicated ? Self.answerer(state, awaited, peers) : 0
        if level == .alone, levels[local] != .alone { state.keeper.stopCounting(as: nodeGeneration) }
        // At these levels the watermark changes without a recorded write.
        if level == .alone || level == .none { state.changes = ChangedKeys.Head() }
        let isChanged = level != levels[local] || epoch != epochs[local]
        levels[local] = level
        epochs[local] = epoch
        return isChanged
    }

    /// See `answerers`. A late replica is excluded, because the slice may continue without it before it replies. No
    /// replica qualifies while replies wait for read permits, of which it knows nothing.
    private static func answerer(_ state: borrowing SliceState, _ awaited: SlotSet, _ peers: PeerDirectory) -> NodeSlot
    {
        if state.awaitsReaders { return 0 }
        guard awaited.count == 1, let replica = awaited.first, !peers[slot: replica].isLate,
            state.streams.all.contains(where: { $0.replica == replica && !$0.isResyncing })
        else { return 0 }
        return replica + 1
    }
}
