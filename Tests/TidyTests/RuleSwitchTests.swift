import Testing

/// A rule that is switched off may only skip code, so that the program contains no wrong implementation. See `RuleSet`.
@Suite struct RuleSwitchTests {
    /// Whether the line has a condition that holds only with a rule off. With `||` beside it, it only skips a guard.
    private func needsRuleOff(_ line: String) -> Bool {
        guard line.contains("ules."), !line.contains("guard ") else { return false }
        return line.contains(/(?:\bif|\bwhile|,|&&) !(?:\w+\??\.)*(?:rules|clusterRules)\.\w+(?:,| \{| &&| \?|$)/)
    }

    @Test func `at most five branches of the program run only with a rule off`() throws {
        var found: [String] = []
        for file in try SourceTree.swiftFiles("Sources") where !file.name.hasPrefix("Sources/Tools/") {
            found += file.lines.filter(needsRuleOff).map { "\(file.name): \($0.drop { $0 == " " })" }
        }
        #expect(found.count <= 5, "\(found.joined(separator: "\n"))")
    }

    @Test(arguments: [
        "if !rules.adds { delete() }", "} else if !core.configuration.rules.reports {",
        "if !disk?.rules.copies, isOld {",
        "while !configuration.clusterRules.validates, let row {", "if let record, !rules.repeats { return .hit }",
        "return isRead && !rules.delays ? .miss : .later",
    ])
    func `a branch that needs a rule off is counted`(_ line: String) {
        #expect(needsRuleOff(line))
    }

    @Test(arguments: [
        "if rules.reports { report() }", "guard isValid || !rules.checks else { return }",
        "if isStored || !rules.stores { confirm() }", "if !rules.checks || isValid {", "if !flushRules.isEmpty {",
    ])
    func `a rule that only skips code is not counted`(_ line: String) {
        #expect(!needsRuleOff(line))
    }
}
