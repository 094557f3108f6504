import Testing

@testable import CacheNode

@Suite struct ConnectionSharesTests {
    private typealias Group = ConnectionShares.Group

    /// Tries that many connections, and returns the decisions.
    private func connect(
        _ count: Int,
        tenant: UInt32,
        worker: Int = 0,
        _ shares: inout ConnectionShares
    ) -> [ConnectionShares.Decision] {
        var decisions: [ConnectionShares.Decision] = []
        for _ in 0..<count { decisions.append(shares.admit(to: Group(tenant: tenant, worker: worker), limit: 12)) }
        return decisions
    }

    @Test func `a single tenant gets the whole limit, and again what it has closed`() {
        var shares = ConnectionShares()
        let first = connect(13, tenant: 1, &shares)
        shares.add(-1, to: Group(tenant: 1, worker: 0))
        let second = connect(2, tenant: 1, &shares)
        #expect(first.firstIndex(of: .refuse) == 12)
        #expect(second == [.admit, .refuse])
    }

    @Test func `tenants that keep connecting end up with equal shares`() {
        var shares = ConnectionShares()
        let admitted = [UInt32(1), 2, 0, 1, 2, 0].map { tenant in
            connect(20, tenant: tenant, &shares).count { $0 != .refuse }
        }
        #expect(admitted == [12, 6, 4, 0, 0, 0])
    }

    @Test func `the largest tenant loses a connection at the worker where it has the most`() {
        var shares = ConnectionShares()
        _ = connect(3, tenant: 1, worker: 0, &shares)
        _ = connect(4, tenant: 1, worker: 1, &shares)
        _ = connect(5, tenant: 2, &shares)
        let decisions = connect(1, tenant: 3, &shares)
        #expect(decisions == [.displace(Group(tenant: 1, worker: 1))])
    }
}
