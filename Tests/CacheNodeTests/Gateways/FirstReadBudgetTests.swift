import Testing

@testable import CacheNode

@Suite struct FirstReadBudgetTests {
    /// How many of these first reads ask. `outcome` gets the number of each request.
    private func requests(
        in reads: Int,
        _ budget: inout FirstReadBudget,
        outcome: (Int, inout FirstReadBudget) -> Void = { _, _ in }
    ) -> Int {
        var count = 0
        for _ in 0..<reads where budget.admitRequest() {
            count += 1
            outcome(count, &budget)
        }
        return count
    }

    @Test func `a scan asks for few of its keys`() {
        var budget = FirstReadBudget()
        let count = requests(in: 100_000, &budget)
        #expect(count > 1000 && count < 2500)
    }

    @Test func `sessions whose writes wait stop the requests`() {
        var budget = FirstReadBudget()
        let count = requests(in: 100_000, &budget) { $1.noteWaste(hasDelayedWrite: true) }
        #expect(count < 100)
    }

    @Test func `after a scan, every first read asks again once a tenth of the grants is used`() {
        var budget = FirstReadBudget()
        _ = requests(in: 100_000, &budget)
        _ = requests(in: 5000, &budget) { if $0.isMultiple(of: 10) { $1.noteUse() } }
        let count = requests(in: 10_000, &budget) { if $0.isMultiple(of: 10) { $1.noteUse() } }
        #expect(count == 10_000)
    }
}
