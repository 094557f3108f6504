import Testing

/// A shard's features run only at the attach points of `ShardFeatures`. `private` hides their state, but not their static
/// methods.
@Suite struct ShardFeatureTests {
    private static let folders = ["CacheAside", "Disk", "Eviction", "Flushes", "Grants", "LateWrites"]

    /// The declarations of the stored variables of `ShardFeatures`.
    private func declarations() throws -> [String] {
        let files = try SourceTree.swiftFiles("Sources/Data/CacheNode/Replication/Shard")
        let file = try #require(files.first { $0.name.hasSuffix("/ShardFeatures.swift") })
        return file.lines.filter { $0.wholeMatch(of: /\s{4}(?:\S+ )*var [^{]+/) != nil }
    }

    /// Whether a line names one of the types for anything but a constant.
    private func uses(_ types: Set<String>, in line: String) -> Bool {
        guard !types.isDisjoint(with: SourceTree.words(line)) else { return false }
        return !types.isDisjoint(with: SourceTree.words(line.replacing(/\w+\.\w+(?![\w(])/, with: "")))
    }

    @Test func `every feature of a shard is private`() throws {
        let all = try declarations()
        #expect(!all.isEmpty)
        #expect(all.filter { !$0.hasPrefix("    private var ") } == [])
    }

    @Test func `outside the features' folders, only the attach points use a feature's type`() throws {
        let types = Set(try declarations().compactMap { SourceTree.words($0).last })
        #expect(types.isSuperset(of: ["ShardDisk", "ShardGrants"]))
        for file in try SourceTree.swiftFiles("Sources/Data/CacheNode") {
            let isFeature = Self.folders.contains { file.name.contains("/Replication/\($0)/") }
            if isFeature || file.name.hasSuffix("/ShardFeatures.swift") { continue }
            #expect(file.lines.filter { uses(types, in: $0) } == [], "\(file.name)")
        }
    }

    @Test func `a call and a parameter are uses of a feature, and a constant is not`() {
        for line in ["switch ShardDisk.find(read) {", "_ disk: inout ShardDisk,", "var disk = ShardDisk()"] {
            #expect(uses(["ShardDisk"], in: line), "\(line)")
        }
        for line in ["min(count, ShardDisk.countMax)", "features.findOnDisk(read)"] {
            #expect(!uses(["ShardDisk"], in: line), "\(line)")
        }
    }
}
