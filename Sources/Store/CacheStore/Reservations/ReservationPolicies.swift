/// The state of eviction, once for each reservation, so that the load of one teaches another nothing.
struct ReservationPolicies: ~Copyable {
    struct Part {
        var policy: EvictionPolicy
        var ghosts: Ghosts
    }

    private let initial: EvictionPolicy
    private let ghosts: GhostTable
    private var parts: UnsafeMutablePointer<Part>
    private(set) var count = 0

    /// - Parameter ghosts: the shard's whole table, which is divided by the shares.
    init(_ initial: EvictionPolicy, ghosts: GhostTable, map: ReservationMap) {
        (self.initial, self.ghosts, parts) = (initial, ghosts, .allocate(capacity: 0))
        divide(by: map, continuing: Array(repeating: nil, count: map.count))
    }

    deinit { parts.deinitialize(count: count).deallocate() }

    subscript(reservation: Int) -> Part {
        @inline(__always) unsafeAddress { UnsafePointer(parts + reservation) }
        @inline(__always) unsafeMutableAddress { parts + reservation }
    }

    func forgetGhosts() { ghosts.removeAll() }

    /// - Parameter numbers: for each reservation of the map, its number until now. It keeps its policy.
    mutating func divide(by map: ReservationMap, continuing numbers: [Int?]) {
        let new = UnsafeMutablePointer<Part>.allocate(capacity: map.count)
        var start = 0
        for (number, old) in numbers.enumerated() {
            let share = start..<(start + map.permille(of: number))
            let policy = old.map { parts[$0].policy } ?? initial
            (new + number).initialize(to: Part(policy: policy, ghosts: Ghosts(ghosts.part(permille: share))))
            start = share.upperBound
        }
        parts.deinitialize(count: count).deallocate()
        (parts, count) = (new, map.count)
    }
}
