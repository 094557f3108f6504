import Foundation
import Testing

/// The arrows of the diagram in ARCHITECTURE.md.
@Suite struct LayerTests {
    /// What each folder of Sources may import besides itself.
    private static let allowed: [String: Set<String>] = [
        "Base": [],
        "Store": ["Base"],
        "Cluster": ["Base"],
        "Protocols": ["Base", "Cluster"],
        "Admin": ["Base", "Protocols"],
        "Data": ["Base", "Store", "Cluster", "Protocols"],
        "Control": ["Base", "Store", "Cluster", "Protocols", "Data"],
        "Node": ["Base", "Store", "Cluster", "Protocols", "Data", "Control", "Admin"],
        "Tools": ["Base", "Store", "Cluster", "Protocols", "Data", "Control"],
    ]

    @Test func `every folder of Sources has a rule`() throws {
        #expect(try SourceTree.entries("Sources").sorted() == Self.allowed.keys.sorted())
    }

    @Test(arguments: allowed.keys.sorted())
    func `a folder imports only the folders below it`(_ folder: String) throws {
        var folderOfTarget: [String: String] = [:]
        for each in Self.allowed.keys {
            for target in try SourceTree.entries("Sources/\(each)") { folderOfTarget[target] = each }
        }
        let allowed = try #require(Self.allowed[folder]).union([folder])
        var count = 0
        for file in try SourceTree.swiftFiles("Sources/\(folder)") {
            for line in file.lines where line.contains("import ") {
                guard let target = SourceTree.words(line).last, let other = folderOfTarget[target] else { continue }
                count += 1
                #expect(allowed.contains(other), "\(file.name) imports \(target) from \(other)")
            }
        }
        #expect(count > 0)
    }

    /// Whether a line names the store of a shard. In the data path nothing else has a property of that name.
    private func namesStore(_ line: String, isDataPath: Bool) -> Bool {
        isDataPath
            ? line.contains(/[\w)\]?]\.store(?![\w(])/)
            : line.contains(/(\$\d|pointee|[sS]hard|[pP]lane)\??\.store(?![\w(])/)
    }

    /// Reads go through `ShardPlane.lookUp`. Simulators and benchmarks may inspect the store.
    @Test(arguments: ["Data", "Control", "Node"])
    func `only the replication layer names a shard's store`(_ folder: String) throws {
        for file in try SourceTree.swiftFiles("Sources/\(folder)") where !file.name.contains("CacheNode/Replication/") {
            #expect(file.lines.filter { namesStore($0, isDataPath: folder == "Data") } == [], "\(file.name)")
        }
    }

    @Test(arguments: [false, true])
    func `a shard's store is told from other stores`(_ isDataPath: Bool) {
        for line in ["shard.pointee.store.find(", "withEach { sum.add($0.store.statistics) }", "f(&shard.store)"] {
            #expect(namesStore(line, isDataPath: isDataPath), "\(line)")
        }
        for line in ["word.pointee.store(0)", "case .store: break", "$0.storeStatistics"] {
            #expect(!namesStore(line, isDataPath: isDataPath), "\(line)")
        }
    }

    /// The data path is one module, because calls between modules are slow. So the compiler cannot check this. A layer
    /// includes its subfolders.
    @Test(arguments: [("Routing", "Sessions"), ("Replication", "Sessions"), ("Replication", "Routing")])
    func `a layer of the data path names no type of a layer above it`(_ lower: String, _ upper: String) throws {
        var types: Set<String> = []
        for file in try SourceTree.swiftFiles("Sources/Data/CacheNode/\(upper)") {
            for line in file.lines where line.first?.isLetter == true {
                let words = SourceTree.words(line)
                let keyword = words.firstIndex { ["struct", "class", "enum", "protocol"].contains($0) }
                if let keyword, !words.contains("private") { types.insert(words[keyword + 1]) }
            }
        }
        #expect(!types.isEmpty)
        types.insert("DataPlane")
        for file in try SourceTree.swiftFiles("Sources/Data/CacheNode/\(lower)") {
            let named = types.intersection(file.lines.flatMap(SourceTree.words))
            #expect(named.isEmpty, "\(file.name)")
        }
    }

    @Test func `only the shard's plane names both of its roles`() throws {
        var count = 0
        for file in try SourceTree.swiftFiles("Sources/Data/CacheNode") {
            let words = Set(file.lines.flatMap(SourceTree.words))
            let namesPrimary = !words.isDisjoint(with: ["PrimarySide", "ResyncServer"])
            guard namesPrimary, !words.isDisjoint(with: ["ReplicaSide", "ResyncPuller"]) else { continue }
            count += 1
            #expect(file.name.contains("/ShardPlane"), "\(file.name)")
        }
        #expect(count > 0)
    }
}
