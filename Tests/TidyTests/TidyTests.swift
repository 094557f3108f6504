import Foundation
import Testing

/// Checks what the compiler does not: that pure targets do no I/O, and that the tree holds only what belongs there.
@Suite struct TidyTests {
    /// The targets without I/O. They must match those that Package.swift declares with `pure(…)`.
    private static let pureTargets = [
        "Base/Accounts", "Base/FileChanges", "Base/ClusterCore", "Cluster/ClusterLog", "Cluster/HashRing",
        "Cluster/Leases", "Cluster/Membership", "Cluster/Raft", "Cluster/SliceTable", "Control/ClusterControl",
        "Data/CacheNode", "Protocols/MemcacheProtocol", "Protocols/PeerProtocol", "Protocols/Encryption",
        "Store/CacheStore", "Tools/ClusterLogSimulation", "Tools/MembershipSimulation", "Tools/RaftSimulation",
        "Tools/Simulation", "Tools/SimulationSupport", "Data/Bridge", "Tools/EvictionLoads",
    ]

    /// Regular expressions that the code of a pure target must not match.
    private static let forbidden = [
        #"\bimport\s+(Foundation|FoundationEssentials|Synchronization|Dispatch|Logging|Reactor|CLinux)\b"#,
        #"\bContinuousClock\b"#, #"\bSuspendingClock\b"#, #"\bclock_gettime\b"#, #"\bgettimeofday\b"#, #"\bDate\("#,
        #"\bTask\b(?!:)"#, #"\basync\b"#, #"\bawait\b"#, #"\bSystemRandomNumberGenerator\b"#, #"\bprint\("#,
        #"\bpthread_"#, #"\bm(un)?map\("#, #"\bgetenv\("#, #"\.hashValue\b"#,
        // Randomness must be passed in: `using:` must follow within the call.
        #"\.random\((?![^\n]*using:)"#, #"\.shuffled\(\)"#, #"\.shuffle\(\)"#, #"\.randomElement\(\)"#,
    ]

    private func complaints(_ text: String) throws -> [String] {
        // Unicode's word boundaries would take `Task.sleep` for one word.
        let words = try Self.forbidden.map { try Regex($0).wordBoundaryKind(.simple) }
        var found: [String] = []
        for (number, line) in text.split(separator: "\n", omittingEmptySubsequences: false).enumerated() {
            let code = SourceTree.code(line)
            for word in words where code.contains(word) { found.append("\(number + 1): \(line)") }
        }
        return found
    }

    @Test func `the list of pure targets is the manifest's`() throws {
        let manifest = try String(contentsOf: SourceTree.root.appending(path: "Package.swift"), encoding: .utf8)
        let declared = manifest.matches(of: /\bpure\(\s*"([\w\/]+)"/).map { String($0.output.1) }
        #expect(declared.sorted() == Self.pureTargets.sorted())
    }

    @Test func `the manifest fixes the version of every package that a build has resolved`() throws {
        let manifest = try String(contentsOf: SourceTree.root.appending(path: "Package.swift"), encoding: .utf8)
        let fixed = manifest.matches(of: /\.package\(url: "[^"]*\/([^"]+)", exact:/).map { $0.output.1.lowercased() }
        let resolved = try String(contentsOf: SourceTree.root.appending(path: "Package.resolved"), encoding: .utf8)
        let used = resolved.matches(of: /"identity" : "([^"]+)"/).map { String($0.output.1) }
        #expect(fixed.sorted() == used.sorted())
    }

    @Test(arguments: pureTargets)
    func `a pure target asks for no time, chance, thread or output`(_ target: String) throws {
        let files = SourceTree.files("Sources/\(target)", endings: [".swift"])
        #expect(!files.isEmpty)
        for file in files {
            let found = try complaints(String(contentsOf: file, encoding: .utf8))
            #expect(found.isEmpty, "\(SourceTree.name(file))")
        }
    }

    @Test(arguments: [
        "import Foundation", "package import Dispatch", "internal import Synchronization",
        "let t = ContinuousClock.now",
        "clock_gettime(CLOCK_MONOTONIC, &t)", "let d = Date()", "Task { work() }", "Task.yield()",
        "func run() async throws {",
        "await work()", "var g = SystemRandomNumberGenerator()", "let x = Int.random(in: 0..<9)", "list.shuffled()",
        "list.randomElement() ?? 0", "print(x)", "let h = key.hashValue", "mmap(nil, size, 3, flags, -1, 0)",
    ])
    func `what is forbidden is found`(_ line: String) throws {
        #expect(try complaints("// fine\n    \(line)\n").count == 1)
    }

    @Test(arguments: [
        "// await the Task of Foundation", "let text = \"await Task\"", "let x = Int.random(in: 0..<9, using: &random)",
        "list.shuffled(using: &random)", "let awaiting = 1", "imprint(x)", "asynchronous()", "case drain(DrainTask)",
    ])
    func `what is allowed is left alone`(_ line: String) throws {
        #expect(try complaints(line).isEmpty)
    }

    /// Full Foundation would add 40 MB of locale data; `test_package.py` checks the program's size.
    @Test func `the program uses the essentials of Foundation only`() throws {
        for file in SourceTree.files("Sources", endings: [".swift"]) {
            let text = try String(contentsOf: file, encoding: .utf8)
            #expect(!text.contains(/\bimport Foundation\n/), "\(SourceTree.name(file))")
        }
    }

    @Test func `no folder of Sources has more than 30 files`() {
        let folders = Dictionary(grouping: SourceTree.files("Sources")) { $0.deletingLastPathComponent() }
        #expect(!folders.isEmpty)
        for (folder, files) in folders where files.count > 30 {
            Issue.record("\(SourceTree.name(folder)) has \(files.count) files; group them by topic")
        }
    }

    @Test func `nothing is left to be done in any file`() throws {
        // The marks are concatenated, so that this file does not match them.
        let marks = ["TO" + "DO", "FIX" + "ME", "XX" + "X"]
        for folder in ["Sources", "Tests", "cluster", "ops"] {
            for file in SourceTree.files(folder) {
                guard let text = try? String(contentsOf: file, encoding: .utf8) else { continue }
                for mark in marks where text.contains(mark) { Issue.record("\(SourceTree.name(file)) says \(mark)") }
            }
        }
    }

    @Test func `what is built is not tracked`() throws {
        let git = Process()
        git.executableURL = URL(filePath: "/usr/bin/env")
        git.arguments = ["git", "-C", SourceTree.root.path(), "ls-files"]
        let output = Pipe()
        git.standardOutput = output
        git.standardError = Pipe()
        try git.run()
        let text = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
        git.waitUntilExit()
        // Outside a git checkout there are no tracked files to check.
        guard git.terminationStatus == 0 else { return }
        for path in text.split(separator: "\n") {
            let parts = path.split(separator: "/")
            #expect(parts.last != "Package.resolved", "\(path)")
            #expect(!parts.contains(".build"), "\(path)")
            #expect(!parts.contains("__pycache__"), "\(path)")
        }
    }
}
