/// A counter of a process, and when it was last seen to rise.
struct WatchedCounter {
    private(set) var count: UInt64 = 0
    private var risenAt: UInt64?

    mutating func note(_ present: UInt64, at time: UInt64) {
        if present > count { risenAt = time }
        count = present
    }

    func hasRisen(since start: UInt64) -> Bool { risenAt.map { $0 >= start } ?? false }
}
