/// What the primaries saw of the keys of one prefix of `cache-aside.observe`, since they started.
package struct ObservationReport: Codable, Hashable, Sendable {
    /// A reason not to protect a prefix.
    package enum Flag: String, CaseIterable, Sendable {
        case sessions, locks, counters, busy, refreshes
    }

    /// Fewer requests of a kind raise no flag.
    private static let evidenceMin: UInt64 = 20
    /// Early refreshes are rare even for a hot key, and little else looks like them.
    private static let refreshesMin: UInt64 = 3

    package var prefix: String
    @Reported package var misses: UInt64 = 0
    /// Misses without a refill within the window, and those that left a full table before its end.
    @Reported package var unrefilledMisses: UInt64 = 0
    @Reported package var droppedMisses: UInt64 = 0
    /// Refills by their time since the miss, in the buckets of `StatisticsReport.bounds`.
    @Reported package var refillCounts: [UInt64] = []
    /// Refills that were stored although their key was invalidated after the miss.
    @Reported package var staleSets: UInt64 = 0
    /// Refills whose key was invalidated more than once after the miss.
    @Reported package var busyRefills: UInt64 = 0
    /// Refills whose key another client had refilled since the miss.
    @Reported package var duplicateQueries: UInt64 = 0
    /// Values that a connection has extended and then replaced, without a miss.
    @Reported package var earlyRefreshes: UInt64 = 0
    /// The writes that are no refills, by kind.
    @Reported package var updates: UInt64 = 0
    @Reported package var adds: UInt64 = 0
    @Reported package var increments: UInt64 = 0
    @Reported package var deletes: UInt64 = 0

    // Derived by `summarize`.
    @Reported package var refills: UInt64 = 0
    /// The upper bounds of their buckets, in microseconds; nil without refills.
    package var refillP50: UInt64?
    package var refillP99: UInt64?
    /// The names of `Flag`s.
    @Reported package var flags: [String] = []

    package init(prefix: String) { self.prefix = prefix }

    /// The sum of those parts that have this prefix.
    package init(prefix: String, sum parts: [ObservationReport], bounds: [UInt64]) {
        self.prefix = prefix
        refillCounts = Array(repeating: 0, count: bounds.count + 1)
        for part in parts where part.prefix == prefix {
            misses &+= part.misses
            unrefilledMisses &+= part.unrefilledMisses
            droppedMisses &+= part.droppedMisses
            for (index, count) in zip(refillCounts.indices, part.refillCounts) { refillCounts[index] &+= count }
            staleSets &+= part.staleSets
            busyRefills &+= part.busyRefills
            duplicateQueries &+= part.duplicateQueries
            earlyRefreshes &+= part.earlyRefreshes
            updates &+= part.updates
            adds &+= part.adds
            increments &+= part.increments
            deletes &+= part.deletes
        }
        summarize(bounds: bounds)
    }

    /// The prefix's misses and writes.
    package var matches: UInt64 { misses &+ refills &+ updates &+ adds &+ increments &+ deletes }

    /// - Parameter bounds: those of `refillCounts`, in microseconds.
    package mutating func summarize(bounds: [UInt64]) {
        refills = refillCounts.reduce(0, &+)
        (refillP50, refillP99) = (refillTime(share: 0.5, bounds), refillTime(share: 0.99, bounds))
        flags = Flag.allCases.filter(applies).map(\.rawValue)
    }

    private func refillTime(share: Double, _ bounds: [UInt64]) -> UInt64? {
        guard refills > 0 else { return nil }
        var rest = Double(refills) * share
        for (bound, count) in zip(bounds, refillCounts) {
            rest -= Double(count)
            if rest <= 0 { return bound }
        }
        return bounds.last
    }

    private func applies(_ flag: Flag) -> Bool {
        func isCommon(_ count: UInt64, oneIn divisor: UInt64) -> Bool {
            count >= max(Self.evidenceMin, refills / divisor)
        }
        switch flag {
        case .sessions:
            // In a list of revoked tokens, a miss is an answer. Double-checked locking has two misses for each refill.
            let isList = misses >= Self.evidenceMin &+ refills && misses / 5 > refills / 2
            return isList || isCommon(updates, oneIn: 20)
        case .locks: return isCommon(adds, oneIn: 100)
        case .counters: return isCommon(increments, oneIn: 100)
        case .busy: return isCommon(busyRefills, oneIn: 100) || isCommon(staleSets, oneIn: 2)
        case .refreshes: return earlyRefreshes >= max(Self.refreshesMin, refills / 100)
        }
    }
}
