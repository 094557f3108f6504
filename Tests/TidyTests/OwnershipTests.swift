import Foundation
import Testing

/// A type owns its state: only a few of its stored properties can be set from other files.
@Suite struct OwnershipTests {
    private static let sharedMax = 10

    private struct Declaration {
        /// Stored properties that other files can set.
        var shared: [String] = []
        /// Whether it is a class or has a mutating method. Other types are records, such as reports.
        var changesItself = false
        /// Counters are records too, even if they have a method that counts.
        var isCounters = false
    }

    /// The types by name. It relies on the formatter's indentation.
    private func declarations(in lines: [String]) -> [String: Declaration] {
        var result: [String: Declaration] = [:]
        var scopes: [(name: String, indent: Int)] = []
        for line in lines {
            let words = SourceTree.words(line)
            guard !words.isEmpty, !line.contains("#if"), !line.contains("#e") else { continue }
            let indent = line.prefix { $0 == " " }.count
            while let last = scopes.last, last.indent >= indent { scopes.removeLast() }
            let keywords = ["struct", "class", "enum", "extension", "var", "let", "func", "case"]
            guard let at = words.firstIndex(where: keywords.contains), at + 1 < words.count else { continue }
            let modifiers = words[..<at]
            let isPrivate = modifiers.contains("private") || modifiers.contains("fileprivate")
            let owner = scopes.last.flatMap { $0.indent + 4 == indent ? $0.name : nil }
            switch words[at] {
            case "struct", "class", "enum", "extension":
                let name = (scopes.map(\.name) + [words[at + 1]]).joined(separator: ".")
                scopes.append((name, indent))
                if words[at] == "class" { result[name, default: Declaration()].changesItself = true }
                if words.contains("Counts") { result[name, default: Declaration()].isCounters = true }
            case "func":
                guard let owner, modifiers.contains("mutating") else { continue }
                result[owner, default: Declaration()].changesItself = true
            case "var":
                let isComputed = line.prefix { $0 != "=" }.contains("{")
                guard let owner, !isPrivate, !isComputed, !modifiers.contains("static") else { continue }
                result[owner, default: Declaration()].shared.append(words[at + 1])
            default: continue
            }
        }
        return result
    }

    @Test(arguments: [
        "Data/CacheNode", "Control/ClusterControl", "Node/NodeAdmin", "Node/NodeRuntime", "Node/Persistence",
        "Node/Restarts", "Node/Startup", "Node/henge", "Store/CacheStore", "Data/Bridge", "Node/BridgeRuntime",
    ])
    func `no type shares more than ten mutable properties with other files`(_ target: String) throws {
        let all = declarations(in: try SourceTree.swiftFiles("Sources/\(target)").flatMap(\.lines))
        #expect(!all.isEmpty)
        for (name, declaration) in all where declaration.changesItself && !declaration.isCounters {
            #expect(declaration.shared.count <= Self.sharedMax, "\(name): \(declaration.shared)")
        }
    }

    @Test func `only stored properties that other files can set are counted`() {
        let text = """
            package struct Machine {
                struct Record {
                    var field = 0
                }
                var open = 0
                package internal(set) var inModule: Int
                private var own = 0
                package private(set) var readable = 0
                let fixed = 0
                var computed: Int { 0 }
                func read() {
                    var local = 0
                }
            }
            extension Machine {
                mutating func step() {}
            }
            """
        let all = declarations(in: text.split(separator: "\n").map(String.init))
        #expect(all["Machine"]?.shared == ["open", "inModule"])
        #expect(all["Machine"]?.changesItself == true)
        #expect(all["Machine.Record"]?.shared == ["field"])
        #expect(all["Machine.Record"]?.changesItself == false)
    }
}
