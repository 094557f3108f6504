import PeerProtocol
import Testing

@testable import CacheNode

@Suite struct GrantBudgetTests {
    /// How many of these reads ask. Each grant answers `localReads`, and a write waits for it `writtenAfter` reads later.
    private func requests(
        in reads: Int,
        _ reason: GrantRequest.Reason,
        _ budget: inout GrantBudget,
        localReads: UInt32 = 0,
        writtenAfter lag: Int? = nil
    ) -> Int {
        var asked: [Bool] = []
        for index in 0..<reads {
            asked.append(budget.admit(reason))
            if asked[index] { for read in 0..<localReads { budget.noteRead(after: read) } }
            if let lag, index >= lag, asked[index - lag] { budget.noteRevocation(hasDelayedWrite: true) }
        }
        return asked.count { $0 }
    }

    @Test func `a scan asks for few of its keys, and leaves credit for keys in use`() {
        var budget = GrantBudget()
        #expect((300..<700).contains(requests(in: 20_000, .firstRead, &budget)))
        #expect(requests(in: 80, .stable, &budget) == 80)
    }

    @Test(arguments: [GrantRequest.Reason.firstRead, .stable, .refetch], [0, 1000])
    func `keys that are written after one local read are seldom asked for`(reason: GrantRequest.Reason, lag: Int) {
        var budget = GrantBudget()
        #expect(requests(in: 50_000, reason, &budget, localReads: 1, writtenAfter: lag) < 2500)
    }

    @Test func `keys that are written after five local reads are always asked for`() {
        var budget = GrantBudget()
        #expect(requests(in: 10_000, .stable, &budget, localReads: 5, writtenAfter: 0) == 10_000)
    }

    @Test func `a prefix in debt asks again soon after its grants begin to pay`() {
        var budget = GrantBudget()
        _ = requests(in: 20_000, .stable, &budget, writtenAfter: 0)
        _ = requests(in: 1000, .stable, &budget, localReads: 4)
        #expect(requests(in: 1000, .firstRead, &budget, localReads: 1) == 1000)
    }

    @Test func `one hot key does not pay for keys that only delay writes`() {
        var budget = GrantBudget()
        var count = 0
        for _ in 0..<20 {
            for read in 0..<UInt32(1000) { budget.noteRead(after: read) }
            count += requests(in: 100, .stable, &budget, writtenAfter: 0)
        }
        #expect(count < 200)
    }
}
