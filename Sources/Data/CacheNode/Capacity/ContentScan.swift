import CacheStore
package import ClusterCore

/// Estimates what fills the slices that a node serves, from a sample of their items.
///
/// A slice is drawn with a probability that grows with its items and bytes, so that a few large values are not overlooked.
/// Each item then stands for the inverse of its own probability (Horvitz and Thompson, 1952).
package struct ContentScan: Sendable {
    package struct Tally: Sendable {
        package var items = 0.0
        package var bytes = 0.0
        package var unreadItems = 0.0
        package var unreadBytes = 0.0

        package init() {}

        fileprivate mutating func add(_ item: Item, weight: Double) {
            items += weight
            bytes += weight * Double(item.bytes)
            unreadItems += item.isRead ? 0 : weight
            unreadBytes += item.isRead ? 0 : weight * Double(item.bytes)
        }
    }

    package struct Subprefix: Sendable {
        /// The prefix or subprefix that it extends.
        package let parent: [UInt8]
        package fileprivate(set) var tally = Tally()
        fileprivate var samples = 0
    }

    struct SliceSize {
        var slice: Int
        var items: Int
        var bytes: Int
    }

    fileprivate struct Item {
        /// The stored form of the key (`StoredKey`); nil for an item on disk.
        var key: [UInt8]?
        var bytes: Int
        var isRead: Bool
    }

    /// A value that was drawn for the estimate of compression.
    private struct Value {
        var start: [UInt8]
        /// For how many bytes of the store it stands, in strides. The next two are in the same unit.
        var weight: Double
        var plainWeight: Double
        var overheadWeight: Double
    }

    /// The approximate number of items to sample. The next constant limits the items sampled from one slice.
    static let itemsMax = 16_384
    private static let sliceItemsMax = 128
    private static let stepItemsMin = 512
    /// A subprefix with fewer sampled items may be the id of one session or user.
    private static let subprefixSamplesMin = 4
    /// The approximate number of values to copy. The next constants limit the bytes of each and of all together.
    private static let valuesWanted = 512.0
    private static let valueBytesMax = 8192
    private static let copiedBytesMax = 2 << 20

    package let servedSlices: Int
    package private(set) var sampledItems = 0
    /// These are of the items in memory.
    package private(set) var prefixes: [Traffic.Name: Tally] = [:]
    package private(set) var other = Tally()
    package private(set) var tenants: [UInt32: Tally] = [:]
    /// Their keys are not in memory.
    package private(set) var onDisk = Tally()

    /// See `PrefixRule.subprefixes`.
    package var subprefixes: [Traffic.Name: Subprefix] {
        allSubprefixes.filter { $0.value.samples >= Self.subprefixSamplesMin }
    }

    private let rule: PrefixRule
    private var allSubprefixes: [Traffic.Name: Subprefix] = [:]
    private var remaining: [(size: SliceSize, probability: Double)] = []
    /// By tenant.
    private var values: [UInt32: [Value]] = [:]
    private var copiedBytes = 0
    /// How many tenants can have a dictionary.
    private let dictionariesMax: Int
    /// One value is drawn per so many bytes of the store.
    private let strideBytes: Double
    private var strides = 0.5

    package init(_ shards: ShardTable, rule: PrefixRule, using random: inout some RandomNumberGenerator) {
        var sizes = shards.servedSliceSizes()
        let (items, bytes) = (Double(sizes.reduce(0) { $0 + $1.items }), Double(sizes.reduce(0) { $0 + $1.bytes }))
        let all = shards.storeStatistics()
        let memoryBytes = bytes * Double(all.bytes) / Double(max(1, all.bytes + all.diskBytes))
        (self.rule, servedSlices, strideBytes) = (rule, sizes.count, max(1, memoryBytes / Self.valuesWanted))
        dictionariesMax = shards.dictionariesMax
        sizes.removeAll { $0.items == 0 }
        let cost = sizes.reduce(0) { $0 + min($1.items, Self.sliceItemsMax) }
        let wanted = Double(sizes.count * Self.itemsMax) / Double(max(1, cost))
        var due = Double.random(in: 0..<1, using: &random)
        for size in sizes {
            let share = (Double(size.items) / items + Double(size.bytes) / bytes) / 2
            let probability = cost <= Self.itemsMax ? 1 : min(1, wanted * share)
            due += probability
            guard due >= 1 else { continue }
            due -= 1
            remaining.append((size, probability))
        }
    }

    /// Scans the next few slices. Returns false when none is left.
    package mutating func step(_ shards: ShardTable, now: Now) -> Bool {
        var drawn = 0
        while drawn < Self.stepItemsMin, let (size, probability) = remaining.popLast() {
            let limit = min(size.items, Self.sliceItemsMax)
            let weight = Double(size.items) / Double(limit) / probability
            var items: [Item] = []
            shards.sampleItems(of: size.slice, limit: limit, now: now) { item, bytes, isRead in
                items.append(Item(key: item.isOnDisk ? nil : Array(item.key), bytes: bytes, isRead: isRead))
                if !item.isOnDisk { drawValue(of: item, bytes: bytes, weight: weight) }
            }
            for item in items { count(item, weight: weight) }
            drawn += limit
        }
        return !remaining.isEmpty
    }

    private mutating func count(_ item: Item, weight: Double) {
        sampledItems += 1
        guard let key = item.key else { return onDisk.add(item, weight: weight) }
        let (tenant, prefix) = key.withUnsafeBytes { (StoredKey.tenant(of: $0), rule.prefix(of: StoredKey.shown($0))) }
        if tenant != 0 { tenants[tenant, default: Tally()].add(item, weight: weight) }
        guard let prefix else { return other.add(item, weight: weight) }
        prefixes[Traffic.Name(tenant: tenant, bytes: prefix), default: Tally()].add(item, weight: weight)
        let longer = key.withUnsafeBytes { rule.subprefixes(of: StoredKey.shown($0), after: prefix) }
        for (parent, bytes) in zip([prefix] + longer, longer) {
            let name = Traffic.Name(tenant: tenant, bytes: bytes)
            allSubprefixes[name, default: Subprefix(parent: parent)].tally.add(item, weight: weight)
            allSubprefixes[name]?.samples += 1
        }
    }

    private mutating func drawValue(of item: ItemView, bytes: Int, weight: Double) {
        strides += weight * Double(bytes) / strideBytes
        let whole = strides.rounded(.down)
        strides -= whole
        guard whole > 0, copiedBytes < Self.copiedBytesMax else { return }
        var start: [UInt8] = []
        item.value.forEachPart {
            start += UnsafeRawBufferPointer(rebasing: $0.prefix(Self.valueBytesMax - start.count))
        }
        copiedBytes += start.count
        let scale = whole / Double(bytes)
        let (plain, overhead) = (scale * Double(item.value.count), scale * Double(bytes - item.value.storedCount))
        values[item.tenant, default: []]
            .append(Value(start: start, weight: whole, plainWeight: plain, overheadWeight: overhead))
    }

    /// What the items in memory would take with no value compressed and with all, as multiples of what they take now.
    package func estimateCompression() -> (plain: Double, compressed: Double) {
        var (present, plain, compressed) = (0.0, 0.0, 0.0)
        let share = Double(dictionariesMax) / Double(max(1, tenants.count + (values[0] == nil ? 0 : 1)))
        for (_, values) in values.sorted(by: { $0.key < $1.key }) {
            let estimates = CompressionEstimate.storedBytes(of: values.map(\.start), dictionaryShare: share)
            for (value, stored) in zip(values, estimates) {
                present += value.weight
                plain += value.overheadWeight + value.plainWeight
                compressed +=
                    value.overheadWeight + value.plainWeight * Double(stored) / Double(max(1, value.start.count))
            }
        }
        return present > 0 ? (plain / present, compressed / present) : (1, 1)
    }
}
