import Testing

@testable import Simulation

@Suite struct QualityRuleTests {
    private static let second: UInt64 = 1_000_000_000

    private func applies(_ rule: QualityRule, at seconds: [UInt64], replicas: Int = 1) -> [Bool] {
        seconds.map { rule.applies(since: $0 * Self.second, replicas: replicas) }
    }

    @Test func `more failures than replicas suspend the checks for three seconds, and each subject counts once`() {
        var rule = QualityRule()
        for _ in 0..<2 { rule.noteFailure(of: .machine(0), at: 10 * Self.second) }
        #expect(applies(rule, at: [11]) == [true] && rule.isOnlyFailure(0, since: 11 * Self.second))
        rule.noteFailure(of: .link(1, 2), at: 10 * Self.second)
        #expect(applies(rule, at: [12, 13]) == [false, true] && applies(rule, at: [12], replicas: 2) == [true])
        #expect(!rule.isOnlyFailure(0, since: 11 * Self.second))
    }

    @Test(arguments: [(250, 10, true), (251, 10, false), (5000, 20, true)] as [(UInt64, UInt64, Bool)])
    func `clocks that disagree suspend them only after a start`(spread: UInt64, seconds: UInt64, isJudged: Bool) {
        var rule = QualityRule()
        rule.noteStart(at: 5 * Self.second)
        rule.noteClocks(spreadMilliseconds: spread, at: seconds * Self.second)
        #expect(applies(rule, at: [seconds + 1]) == [isJudged])
    }

    @Test func `a burst suspends them`() {
        var rule = QualityRule()
        rule.suspend(at: 10 * Self.second)
        #expect(applies(rule, at: [12, 13]) == [false, true])
    }
}
