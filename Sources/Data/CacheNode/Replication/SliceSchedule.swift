/// The slices of a shard that the next timer tick has to look at.
struct SliceSchedule: ~Copyable {
    /// What in a slice the clock's next turn looks at.
    enum Waiting: UInt8 {
        case nothing = 0
        case time = 1
        /// A replica is to resync the slice, and too many resync others.
        case place = 2
    }

    /// A tick's progress through the slices.
    struct Pass {
        /// Otherwise it visits only the slices that wait for something.
        let visitsAll: Bool
        var start = 0
    }

    /// For each slice its `Waiting`, and for how many there is some.
    private var due: SliceColumn<Waiting>
    private var dueCount = 0
    /// How many wait for a resync slot, and where the search for the next one starts.
    private(set) var queuedCount = 0
    private var queueCursor = 0
    /// The clock's next turn looks at all slices: the ring, a member or the node itself changed.
    private var areAllDue = false
    /// Whether the node had a lease whenever a slice was looked at since the clock's last turn.
    private var couldServe = false

    init(slices: Int) {
        due = SliceColumn(repeating: .nothing, count: slices)
    }

    var isIdle: Bool { dueCount == 0 && !areAllDue }

    subscript(local: Int) -> Waiting {
        get { due[local] }
        set {
            dueCount += (newValue == .nothing ? 0 : 1) - (due[local] == .nothing ? 0 : 1)
            queuedCount += (newValue == .place ? 1 : 0) - (due[local] == .place ? 1 : 0)
            due[local] = newValue
        }
    }

    mutating func markAllDue() { areAllDue = true }

    /// Records that a slice was looked at without a lease, so that it is looked at again with one.
    mutating func noteMissingLease() { couldServe = false }

    /// Starts a tick. Returns whether it has to look at all slices, as it does when the lease was gained or lost.
    mutating func beginTick(hasLease: Bool) -> Bool {
        defer { (areAllDue, couldServe) = (false, hasLease) }
        return areAllDue || hasLease != couldServe
    }

    /// The next slice that waits for a resync slot, going round the shard.
    mutating func nextQueued() -> Int? {
        guard queuedCount > 0 else { return nil }
        repeat { queueCursor = queueCursor + 1 == due.count ? 0 : queueCursor + 1 } while due[queueCursor] != .place
        return queueCursor
    }

    /// The first slice from `start` on that waits for time or, if `mayResync`, for a resync slot.
    func nextDue(from start: Int, mayResync: Bool) -> Int? {
        guard dueCount > 0 else { return nil }
        for local in start..<due.count {
            switch due[local] {
            case .nothing: continue
            case .place: if mayResync { return local }
            case .time: return local
            }
        }
        return nil
    }
}
