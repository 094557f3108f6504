import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

/// Owns the states of a shard's slices, and the columns that hold their summaries.
///
/// Only `commit` writes the columns. The queries are named after the fields of `SliceSummary`.
struct SliceStates: ~Copyable {
    private let inPlace = InPlace()
    private let slices: Range<Int>
    private let states: UnsafeMutablePointer<SliceState>

    private var levels: SliceColumn<SliceSummary.Level>
    private var epochs: SliceColumn<UInt32>
    private var answerers: SliceColumn<NodeSlot>
    private var roleSets: SliceColumn<SliceSummary.Roles>
    private var inSyncCounts: SliceColumn<UInt8>
    private var resyncCounts: SliceColumn<UInt8>
    private var listeners: SliceColumn<PeerNumber>
    private var sources: SliceColumn<PeerNumber>
    /// The column of read sources, with the permits that cover them.
    private(set) var permits: ReplicaReading
    /// The slices for which `SliceSummary.isInvolved` holds.
    private(set) var involved: SliceSet
    /// The sum of `resyncCounts`.
    private(set) var resyncTotal = 0
    /// The number of slices that have a listener.
    private var listenedCount = 0

    /// For each slice, how often its level or epoch has changed.
    private var serviceRevisions: SliceColumn<UInt32>
    /// Rises with every change that a `ShardCensus` would show.
    private(set) var censusRevision: UInt64 = 0
    /// The slices that were involved at any time since `takeWritable`. At first all, because the store may be inherited.
    private var writable: SliceSet
    /// The slices that were changed since `takeChanged`. Nil until its first call, so a server records nothing.
    private var changed: [LocalSlice]?

    init(slices: Range<Int>, _ configuration: ReplicationConfiguration) {
        let count = slices.count
        self.slices = slices
        states = .allocate(capacity: count)
        states.initialize(repeating: SliceState(), count: count)
        levels = SliceColumn(repeating: .none, count: count)
        epochs = SliceColumn(repeating: 0, count: count)
        answerers = SliceColumn(repeating: 0, count: count)
        roleSets = SliceColumn(repeating: [], count: count)
        inSyncCounts = SliceColumn(repeating: 0, count: count)
        resyncCounts = SliceColumn(repeating: 0, count: count)
        listeners = SliceColumn(repeating: .none, count: count)
        sources = SliceColumn(repeating: .none, count: count)
        serviceRevisions = SliceColumn(repeating: 0, count: count)
        permits = ReplicaReading(slices: count, configuration)
        involved = SliceSet(slices: count)
        writable = involved
        for local in LocalSlice.all(count) { writable[local] = true }
    }

    deinit {
        states.deinitialize(count: slices.count)
        states.deallocate()
    }

    @inline(__always)
    subscript(local: LocalSlice) -> ShardSlice {
        ShardSlice(slices.lowerBound &+ local.offset, local, state: states + local.offset)
    }

    // MARK: - Columns

    @inline(__always)
    func level(_ local: LocalSlice) -> SliceSummary.Level { levels[local] }

    @inline(__always)
    func epoch(_ local: LocalSlice) -> UInt32 { epochs[local] }

    @inline(__always)
    func answerer(_ local: LocalSlice) -> NodeSlot { answerers[local] }

    func roles(_ local: LocalSlice) -> SliceSummary.Roles { roleSets[local] }

    func inSyncCount(_ local: LocalSlice) -> Int { Int(inSyncCounts[local]) }

    func isResyncing(_ local: LocalSlice) -> Bool { resyncCounts[local] > 0 }

    func listener(_ local: LocalSlice) -> PeerNumber { listeners[local] }

    func source(_ local: LocalSlice) -> PeerNumber { sources[local] }

    /// Changes whenever the node begins or ceases to serve the slice, or serves it in another way.
    func serviceRevision(_ local: LocalSlice) -> UInt32 { serviceRevisions[local] }

    /// Whether the reads of any slice are reported to another node.
    @inline(__always)
    var hasListeners: Bool { listenedCount > 0 }

    /// Visits the nodes that receive a slice's access hints and eviction reports.
    @inline(__always)
    func forEachListener(_ local: LocalSlice, _ visit: (PeerNumber) -> Void) {
        // Most slices have one replica, and then the slice's state need not be read.
        switch listeners[local] {
        case .none: break
        case SliceSummary.severalPeers:
            for stream in states[local.offset].streams.all where stream.isFlowing { visit(stream.peer) }
        case let peer: visit(peer)
        }
    }

    @inline(__always)
    var epochsAddress: UnsafePointer<UInt32> { epochs.baseAddress }

    @inline(__always)
    func prefetchLevel(_ local: LocalSlice) { levels.prefetch(local) }

    @inline(__always)
    func prefetchAnswerer(_ local: LocalSlice) { answerers.prefetch(local) }

    func prefetchListener(_ local: LocalSlice) { listeners.prefetch(local) }

    func prefetchSource(_ local: LocalSlice) { sources.prefetch(local) }

    /// The slices that may have been written since the previous call.
    mutating func takeWritable() -> SliceSet { exchange(&writable, with: involved) }

    // MARK: - Changes

    /// Ends a change, and stores the slice's new summary.
    mutating func commit(_ change: consuming StateChange, _ summary: SliceSummary, as nodeGeneration: NodeGeneration) {
        let local = change.slice.local
        // Writes at the level `alone` bypass the keeper, so its watermark no longer describes the content.
        if summary.level == .alone, levels[local] != .alone { change.state.keeper.stopCounting(as: nodeGeneration) }
        // At these levels the watermark changes without a recorded write.
        if summary.level == .alone || summary.level == .none { change.state.changes = ChangedKeys.Head() }
        change.state.streams.areEntriesTentative = summary.areEntriesTentative
        store(summary, local)
        change.endWithCurrentSummary()
        changed?.append(local)
    }

    private mutating func store(_ summary: SliceSummary, _ local: LocalSlice) {
        if (summary.level, summary.epoch) != (levels[local], epochs[local]) { serviceRevisions[local] &+= 1 }
        if (summary.epoch, summary.roles, summary.inSyncCount, summary.resyncCount)
            != (epochs[local], roleSets[local], inSyncCounts[local], resyncCounts[local])
        {
            censusRevision += 1
        }
        resyncTotal += Int(summary.resyncCount) - Int(resyncCounts[local])
        listenedCount += (summary.listener == .none ? 0 : 1) - (listeners[local] == .none ? 0 : 1)
        levels[local] = summary.level
        epochs[local] = summary.epoch
        answerers[local] = summary.answerer
        roleSets[local] = summary.roles
        inSyncCounts[local] = summary.inSyncCount
        resyncCounts[local] = summary.resyncCount
        listeners[local] = summary.listener
        sources[local] = summary.source
        permits.follow(local, summary.readSource)
        involved[local] = summary.isInvolved
        if summary.isInvolved { writable[local] = true }
    }

    // MARK: - Read permits

    /// See `ReplicaReading.beginRequest`.
    mutating func beginPermitRequest(now: Instant, _ demand: inout PermitDemand) {
        permits.beginRequest(now: now, &demand)
    }

    mutating func take(_ permit: ReadPermit, from primary: NodeSlot) { permits.take(permit, from: primary) }

    mutating func voidPermits(now: Instant) { permits.voidPermits(now: now) }

    /// Ends the reads of all slices at once, before the next tick refreshes their summaries.
    mutating func stopReading() { for local in LocalSlice.all(slices.count) { permits.follow(local, nil) } }

    /// Forgets the permits of a log that the node has left. No slice may have a read source.
    mutating func resetPermits(_ configuration: ReplicationConfiguration) {
        permits = ReplicaReading(slices: slices.count, configuration)
    }

    // MARK: - Verification

    /// Returns the slices that were changed since the previous call. The first call starts the recording.
    mutating func takeChanged() -> [LocalSlice] { changed?.isEmpty == true ? [] : exchange(&changed, with: []) ?? [] }

    /// The columns in which a slice differs from a summary that was derived just now.
    ///
    /// - Parameter areInputsSettled: false while a change of the members or `SliceSummary.Inputs` waits for the next
    ///   tick. Only what derives from the slice's own state is compared then.
    func outdatedColumns(_ local: LocalSlice, _ fresh: SliceSummary, areInputsSettled: Bool) -> [ShardInvariant.Column]
    {
        func takesWrites(_ level: SliceSummary.Level) -> Bool { level == .alone || level == .replicated }
        return ShardInvariant.Column.allCases.filter { column in
            switch column {
            case .level:
                levels[local] != fresh.level
                    && (areInputsSettled || !takesWrites(levels[local]) || !takesWrites(fresh.level))
            case .epoch: epochs[local] != fresh.epoch
            case .answerer: areInputsSettled && answerers[local] != fresh.answerer
            case .roles: roleSets[local] != fresh.roles
            case .involved: involved[local] != fresh.isInvolved
            case .inSyncCount: inSyncCounts[local] != fresh.inSyncCount
            case .resyncCount: resyncCounts[local] != fresh.resyncCount
            case .listener: (areInputsSettled || fresh.epoch > 0) && listeners[local] != fresh.listener
            case .source: sources[local] != fresh.source
            case .readSource: areInputsSettled && permits.source(local) != fresh.readSource
            case .areEntriesTentative:
                areInputsSettled && states[local.offset].streams.areEntriesTentative != fresh.areEntriesTentative
            }
        }
    }

    /// Whether the totals are the sums of their columns.
    var areTotalsCurrent: Bool {
        let all = LocalSlice.all(slices.count)
        return resyncTotal == all.reduce(0) { $0 + Int(resyncCounts[$1]) }
            && listenedCount == all.count { listeners[$0] != .none }
    }
}
