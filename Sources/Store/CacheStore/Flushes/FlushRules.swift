package import ClusterCore

// Flushes by prefix.
//
// Problem. The index has only hashes, and the keys of items on disk are not in memory at all. Finding the items of a prefix
// takes a pass over everything, for which neither the flush nor other requests should wait.
//
// Idea. The flush leaves a `FlushRule` in each slice, which hides the older items that match: those in memory at once, and
// those on disk when their record has been read. The `FlushSweep` then removes them, and after them the rule. While a slice
// has a rule, nothing that it hides can be stored there, so what the sweep has passed stays clean.

/// The rules of a shard's slices that have not been swept yet.
package struct FlushRules {
    /// How many rules for all tenants a primary admits in a slice, and how many for one tenant's clients.
    package static let admittedMax = 8
    /// A replica cannot refuse a rule, and may sweep more slowly than its primary. Beyond this many it gives up the oldest,
    /// together with the items on disk that it may hide.
    package static let countMax = 32

    private struct Entry {
        let rule: FlushRule
        /// The rule's, for the sweep, in which counting references would take a third of the time.
        let filter: Unmanaged<FlushFilter>
        /// Whether the sweep has examined all items before its position by this rule.
        var isSwept = false
    }

    private let slices: Range<Int>
    /// The rules of each slice, oldest first. The list itself is empty while `count` is 0.
    private var entries: [[Entry]] = []
    /// The latest filters, so that equal ones that were decoded for different slices share their memory.
    package private(set) var filters: [FlushFilter] = []
    /// The number of rules in all slices.
    package private(set) var count = 0
    /// No rule has a higher version; 0 if there is none.
    private(set) var highestVersion: UInt64 = 0

    init(_ slices: Range<Int>, image: [FlushRulesImage.Entry]) {
        self.slices = slices
        for entry in image where slices.contains(entry.slice) { add(entry.rule, to: entry.slice) }
    }

    var image: [FlushRulesImage.Entry] {
        isEmpty ? [] : slices.flatMap { slice in self[slice].map { (slice, $0) } }
    }

    // MARK: Queries

    package var isEmpty: Bool { count == 0 }

    /// A slice's rules, oldest first.
    package subscript(slice: Int) -> [FlushRule] { entries(of: slice).map(\.rule) }

    /// The most rules that a slice has.
    package var longestCount: Int { entries.reduce(0) { max($0, $1.count) } }

    /// Whether a primary may add a rule. One with the same filter as an earlier rule takes that one's place.
    ///
    /// For clients, their own tenant's rules count twice, which leaves room for other tenants. They never get the last
    /// `admittedMax` places, which are for operators.
    package func admits(_ filter: FlushFilter, in slice: Int, byClients: Bool) -> Bool {
        let (all, tenant) = (entries(of: slice), byClients ? filter.tenant : nil)
        let own = all.count(where: { $0.rule.filter.tenant == tenant })
        let hasRoom =
            byClients
            ? all.count + own < 2 * Self.admittedMax : own < Self.admittedMax && all.count < 3 * Self.admittedMax
        return hasRoom || all.contains { $0.rule.filter == filter }
    }

    /// Whether that version of a key's item was flushed.
    func hides(_ key: UnsafeRawBufferPointer, version: UInt64, hash: UInt64) -> Bool {
        version <= highestVersion && rule(hiding: key, version: version, hash: hash) != nil
    }

    /// The oldest rule that hides it.
    func rule(hiding key: UnsafeRawBufferPointer, version: UInt64, hash: UInt64) -> FlushRule? {
        entries(of: Slice.index(of: hash)).withUnsafeBufferPointer { entries in
            for index in entries.indices where version <= entries[index].rule.version {
                if entries[index].filter._withUnsafeGuaranteedRef({ $0.matches(key) }) { return entries[index].rule }
            }
            return nil
        }
    }

    /// Whether only its key can tell if an item on disk was flushed.
    func mayHide(_ stub: Stub.Fields) -> Bool {
        entries(of: Slice.index(of: stub.hash)).contains { $0.rule.mayHide(stub) }
    }

    /// The tenant to which all of a slice's rules are limited, if there is one.
    func onlyTenant(in slice: Int) -> UInt32? {
        let all = entries(of: slice)
        let tenant = all.first?.rule.filter.tenant
        return all.allSatisfy { $0.rule.filter.tenant == tenant } ? tenant : nil
    }

    /// The first slice from `start` on that has rules.
    func nextSlice(from start: Int) -> Int? {
        isEmpty ? nil : (start..<slices.upperBound).first { !entries[$0 - slices.lowerBound].isEmpty }
    }

    private func entries(of slice: Int) -> [Entry] { isEmpty ? [] : entries[slice - slices.lowerBound] }

    // MARK: Changes

    mutating func add(_ rule: FlushRule, to slice: Int) {
        if isEmpty { entries = Array(repeating: [], count: slices.count) }
        let (index, filter) = (slice - slices.lowerBound, share(rule.filter))
        if let earlier = entries[index].firstIndex(where: { $0.rule.filter == filter }) {
            guard entries[index][earlier].rule.version < rule.version else { return }
            entries[index].remove(at: earlier)
            count -= 1
        }
        entries[index].append(
            Entry(rule: FlushRule(filter: filter, version: rule.version), filter: .passUnretained(filter))
        )
        count += 1
        highestVersion = max(highestVersion, rule.version)
    }

    @discardableResult
    mutating func share(_ filter: FlushFilter) -> FlushFilter {
        if let known = filters.last(where: { $0 == filter }) { return known }
        filters = filters.suffix(Self.countMax) + [filter]
        return filter
    }

    /// Removes and returns a slice's oldest rule, if the slice has more than `countMax`.
    mutating func takeExcess(of slice: Int) -> FlushRule? {
        guard entries(of: slice).count > Self.countMax else { return nil }
        count -= 1
        return entries[slice - slices.lowerBound].removeFirst().rule
    }

    /// The sweep begins with a slice (true), or has had to skip one of its items (false).
    mutating func mark(_ slice: Int, isSwept: Bool) {
        for index in entries(of: slice).indices { entries[slice - slices.lowerBound][index].isSwept = isSwept }
    }

    /// The sweep has reached the end of a slice. Rules that came after its start stay for the next round.
    mutating func removeSwept(of slice: Int) {
        guard !isEmpty else { return }
        count -= entries(of: slice).count(where: \.isSwept)
        entries[slice - slices.lowerBound].removeAll(where: \.isSwept)
        if isEmpty { self = FlushRules(slices, image: []) }
    }
}

extension FlushRule {
    func mayHide(_ stub: Stub.Fields) -> Bool { stub.version <= version && filter.covers(tenant: stub.tenant) }
}
