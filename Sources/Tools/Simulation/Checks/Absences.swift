/// When clients found keys missing. A cache may lose an item at any time, but the item must not come back afterwards.
struct Absences {
    struct Absence {
        var invoked: UInt64
        var ended: UInt64
        /// A write was refused because of it. That binds every node, even if the item was only evicted.
        var isRefusal: Bool
    }

    /// For each key and kind. Later ones prove all that earlier ones do, unless requests overlap.
    private static let keptMax = 4

    /// Looked up only.
    private var absences: [String: [Absence]] = [:]

    mutating func note(_ absence: Absence, of key: String) {
        var list = absences[key, default: []]
        let sameKind = list.indices.filter { list[$0].isRefusal == absence.isRefusal }
        if sameKind.count == Self.keptMax { list.remove(at: sameKind[0]) }
        absences[key] = list + [absence]
    }

    /// Forgets the misses since then. Refusals stay.
    mutating func forgetMisses(since time: UInt64) {
        absences = absences.mapValues { $0.filter { $0.isRefusal || $0.ended < time } }
    }

    /// One that began after the first time and ended before the second.
    func find(_ key: String, after: UInt64, before: UInt64, isRefusal: Bool) -> Absence? {
        absences[key]?.first { $0.isRefusal == isRefusal && $0.invoked > after && $0.ended < before }
    }
}
