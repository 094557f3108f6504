import ClusterCore
import SliceTable

/// The slices of a shard that the next timer tick has to look at.
struct SliceSchedule: ~Copyable {
    /// What a slice waits for, which the next timer tick checks.
    enum Waiting: UInt8 {
        case nothing = 0
        case time = 1
        /// A replica needs a resync, and all resync slots are in use.
        case place = 2
    }

    /// A tick's progress through the slices.
    struct Pass {
        /// If false, the pass visits only the slices that wait for something.
        let visitsAll: Bool
        /// The offset at which the next step starts.
        var start = 0
    }

    /// Members whose status has changed, with their slots before and after. Few change between two ticks.
    struct ChangedPeers {
        var numbers: [PeerNumber] = []
        var slots: [NodeSlot] = []
    }

    private var changedPeers = ChangedPeers()
    private var waiting: SliceSet
    /// Each slice's `Waiting`, and the number of slices that wait.
    private var due: SliceColumn<Waiting>
    private var dueCount = 0
    /// How many wait for a resync slot, and where the search for the next one starts.
    private(set) var queuedCount = 0
    private var queueCursor = LocalSlice(offset: 0)
    /// The node's own state has changed, so the next tick visits all slices.
    private var areAllDue = false
    /// Whether the node had a lease at every visit of a slice since the last tick.
    private var couldServe = false

    init(slices: Int) {
        due = SliceColumn(repeating: .nothing, count: slices)
        waiting = SliceSet(slices: slices)
    }

    var isIdle: Bool { dueCount == 0 && !areAllDue && changedPeers.numbers.isEmpty }

    subscript(local: LocalSlice) -> Waiting {
        get { due[local] }
        set {
            dueCount += (newValue == .nothing ? 0 : 1) - (due[local] == .nothing ? 0 : 1)
            queuedCount += (newValue == .place ? 1 : 0) - (due[local] == .place ? 1 : 0)
            due[local] = newValue
            waiting[local] = newValue != .nothing
        }
    }

    /// Whether the next tick has no reason to refresh the slice.
    func isSettled(_ local: LocalSlice) -> Bool { !areAllDue && changedPeers.numbers.isEmpty && due[local] != .time }

    mutating func markAllDue() { areAllDue = true }

    /// The next tick looks at the slices that depend on this member.
    mutating func markDue(_ peer: PeerNumber, slot: NodeSlot?) {
        if !changedPeers.numbers.contains(peer) { changedPeers.numbers.append(peer) }
        if let slot, !changedPeers.slots.contains(slot) { changedPeers.slots.append(slot) }
    }

    mutating func takeChangedPeers() -> ChangedPeers? {
        changedPeers.numbers.isEmpty ? nil : exchange(&changedPeers, with: ChangedPeers())
    }

    /// Records that a slice was looked at without a lease, so that it is looked at again with one.
    mutating func noteMissingLease() { couldServe = false }

    /// Starts a tick. Returns whether it has to look at all slices, as it does when the lease was gained or lost.
    mutating func beginTick(hasLease: Bool) -> Bool {
        defer { (areAllDue, couldServe) = (false, hasLease) }
        return areAllDue || hasLease != couldServe
    }

    /// The next slice that waits for a resync slot, going round the shard.
    mutating func nextQueued() -> LocalSlice? {
        guard queuedCount > 0 else { return nil }
        repeat {
            queueCursor = LocalSlice(offset: (queueCursor.offset + 1) % due.count)
        } while due[queueCursor] != .place
        return queueCursor
    }

    /// The first slice from the offset `start` on that waits for time or, if `mayResync`, for a resync slot.
    func nextDue(from start: Int, mayResync: Bool) -> LocalSlice? {
        guard dueCount > 0 else { return nil }
        var start = start
        while let local = waiting.first(from: start) {
            if mayResync || due[local] == .time { return local }
            start = local.offset + 1
        }
        return nil
    }
}
