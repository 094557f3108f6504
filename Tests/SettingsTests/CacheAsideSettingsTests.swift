import ClusterCore
import Testing

@testable import Settings

@Suite struct CacheAsideSettingsTests {
    private func prefixes(_ text: String) throws -> [String] {
        try resolve(flags: [flag("cache-aside.prefixes", text)]).settings.cacheAside.prefixes
    }

    @Test func `it is off by default, and an empty flag overrides the file`() throws {
        #expect(try resolve().settings.cacheAside == CacheAsideSettings())
        let resolved = try resolve(file: "cache-aside.prefixes = [\"a:\"]", flags: [flag("cache-aside.prefixes", "")])
        #expect(!resolved.settings.cacheAside.isOn)
    }

    @Test(arguments: ["a:,b:", "b:, a:,b:", "\"b:,a:\"", "'a:','b:'"])
    func `order, duplicates and quotes do not matter`(text: String) throws {
        #expect(try prefixes(text) == ["a:", "b:"])
    }

    @Test func `the limits themselves are allowed, and the printed value reads back`() throws {
        let longest = (10..<74).map { "\($0)\\é" + String(repeating: "x", count: 245) }
        #expect(try prefixes(longest.joined(separator: ",")) == longest)
        let resolved = try resolve(flags: [flag("cache-aside.prefixes", "*,:1:a\"b," + longest[0])])
        #expect(try resolve(file: resolved.printed()).settings.cacheAside == resolved.settings.cacheAside)
    }

    @Test(arguments: [
        ("user:*", "write 'user:'"), ("*:html", "'*' alone"), ("a:,", "is empty"), ("a: b:", "with commas"),
        ("a\u{1b}[2J", "control character (code 27)"), (String(repeating: "x", count: 251), "at most 250"),
        ((0...64).map(String.init).joined(separator: ","), "the limit is 64"), ("\u{e9},e\u{301}", "normalization"),
    ])
    func `a bad prefix is refused with the remedy`(text: String, remedy: String) {
        let complaint = message { _ = try prefixes(text) }
        #expect(complaint.contains(remedy) && !complaint.contains("\u{1b}"), "\(complaint)")
    }

    @Test(arguments: [
        "prefixes = true", "prefixes = [\"\"]", "wait = 250", "wait = \"6s\"", "window = 0", "window = \"11m\"",
        "max-open-misses = 0", "hold-off = 2", "hold-off = \"61s\"", "except = [\"\"]", "observe = true",
    ])
    func `a bad value in the file is refused with its place`(line: String) {
        #expect(message { _ = try resolve(file: "[cache-aside]\n" + line) }.contains("n1.toml:2:1"))
    }

    @Test func `settings that would do nothing are reported`() throws {
        #expect(message { _ = try resolve(flags: [flag("cache-aside.except", "*")]) }.contains("would leave no keys"))
        let given = [flag("cache-aside.hold-off", "2s"), flag("cache-aside.except", "lock:")]
        #expect(try resolve(flags: given).warnings.count == 2)
        #expect(try resolve(flags: given + [flag("cache-aside.observe", "*")]).warnings.count == 1)
        #expect(try resolve(flags: given + [flag("cache-aside.prefixes", "*")]).warnings == [])
    }

    @Test(arguments: [
        ("true", "not a switch"), (#"["a:","b/"]"#, "without brackets"), ("product%3A", "write 'product:'"),
        ("a:;b/", "with commas"),
    ])
    func `a prefix that looks like a mistake gets a warning with the remedy`(text: String, remedy: String) throws {
        for key in ["cache-aside.prefixes", "cache-aside.observe"] {
            let warnings = try resolve(flags: [flag(key, text)]).warnings
            #expect(warnings.contains { $0.contains(key) && $0.contains(remedy) }, "\(warnings)")
        }
    }

    /// A reload logs only these warnings.
    @Test func `a hold-off or an exception without prefixes gets a warning`() {
        let settings = CacheAsideSettings(prefixes: [], holdOffMilliseconds: 2000, exceptions: ["lock:"])
        #expect(PrefixAdvice.warnings(for: settings).count == 2)
    }

    @Test func `ordinary prefixes get no warning`() {
        let settings = CacheAsideSettings(prefixes: ["*", ":1:a:", "views/", "online:", "100%", "caf%C3%A9%20"])
        #expect(PrefixAdvice.warnings(for: settings).isEmpty)
    }

    @Test func `a reload takes all but the size of the table`() throws {
        var running = try resolve()
        let newer = try resolve(file: "[cache-aside]\nprefixes = \"*\"\nwait = 0\nmax-open-misses = 2000")
        let (taken, waiting) = running.takeLive(from: newer)
        #expect(taken == ["cache-aside.prefixes", "cache-aside.wait"] && waiting == ["cache-aside.max-open-misses"])
    }
}
