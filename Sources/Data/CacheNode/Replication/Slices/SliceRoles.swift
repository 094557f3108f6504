import ClusterCore
import SliceTable

/// This node's part in each slice of a shard. Passes over all slices read it instead of the slices' states.
struct SliceRoles: ~Copyable {
    private static let leads: UInt8 = 1
    private static let replica: UInt8 = 2
    private static let previous: UInt8 = 4
    private static let complete: UInt8 = 8
    private static let primary: UInt8 = 16
    private static let comparing: UInt8 = 32

    private var roles: SliceColumn<UInt8>
    private var inSyncCounts: SliceColumn<UInt8>
    /// The slices in which the node has any role, or follows a stream. In a large cluster they are few.
    private(set) var involved: SliceSet
    /// Those that have been involved at any time since `takeWritable`. At first all, because the store may be inherited.
    private var writable: SliceSet

    init(slices: Int) {
        roles = SliceColumn(repeating: 0, count: slices)
        inSyncCounts = SliceColumn(repeating: 0, count: slices)
        involved = SliceSet(slices: slices)
        writable = involved
        for local in 0..<slices { writable[local] = true }
    }

    /// The slices that may have been written since the previous call.
    mutating func takeWritable() -> SliceSet { exchange(&writable, with: involved) }

    /// How many nodes have an involved slice by the log, the primary included.
    func inSyncCount(_ local: Int) -> Int { Int(inSyncCounts[local]) }

    /// Whether the log names the node as the primary.
    func isPrimary(_ local: Int) -> Bool { roles[local] & Self.primary != 0 }

    /// Whether the node serves the slice, is about to, or has not finished with it.
    func leads(_ local: Int) -> Bool { roles[local] & Self.leads != 0 }

    /// Whether the log lists the node among those that have the slice, as the primary or otherwise.
    func isReplica(_ local: Int) -> Bool { roles[local] & Self.replica != 0 }

    /// Whether the log names the node in any way.
    func isEngaged(_ local: Int) -> Bool { roles[local] & (Self.replica | Self.previous) != 0 }

    /// Whether the node follows a stream without a resync.
    func isComplete(_ local: Int) -> Bool { roles[local] & Self.complete != 0 }

    /// Whether the log lists the node, and it follows a stream without a resync.
    func isInSync(_ local: Int) -> Bool { ~roles[local] & (Self.replica | Self.complete) == 0 }

    /// Whether one of this primary's replicas has yet to compare its items.
    func isComparing(_ local: Int) -> Bool { roles[local] & Self.comparing != 0 }

    mutating func refresh(_ local: Int, _ state: UnsafeMutablePointer<SliceState>) {
        let view = state.pointee.view
        let leads = view.isPrimary || view.isPrevious || state.pointee.servingEpoch > 0
        var bits: UInt8 = leads || state.pointee.awaitsReaders ? Self.leads : 0
        if let own = view.own, view.row.inSync.contains(own) { bits |= Self.replica }
        if view.isPrevious { bits |= Self.previous }
        if state.pointee.source != nil, state.pointee.source?.resync == nil { bits |= Self.complete }
        if view.isPrimary { bits |= Self.primary }
        if !state.pointee.streams.comparingReplicas.isEmpty { bits |= Self.comparing }
        roles[local] = bits
        involved[local] = bits != 0 || state.pointee.source != nil
        if involved[local] { writable[local] = true }
        inSyncCounts[local] = UInt8(view.row.inSync.count)
    }
}
