import AdminServer
import ClusterCore
import PeerProtocol
import TestSupport
import Testing

@testable import NodeAdmin

@Suite struct TenantHealthTests {
    private func at(_ seconds: UInt64) -> Instant { Instant(nanoseconds: seconds * 1_000_000_000) }

    private func news(from node: String, hosts: [String]) -> FaultNews {
        var news = FaultNews(node: node)
        news.faults = hosts.map { TenantFault(tenant: "shop", cause: .refusedLogins, hosts: [$0]) }
        return news
    }

    private func event(_ change: String, _ host: String, second: UInt64, tenant: String = "shop") -> EventReport {
        let gateway = GatewayEventReport(address: "", version: "0.8.0", tenants: [tenant])
        return EventReport(gateway, host: host, change: change, unixMilliseconds: second * 1000)
    }

    private func lost(_ events: [EventReport], second: UInt64) -> [String] {
        LostHost.find(in: events, unixMilliseconds: second * 1000).keys.map(\.name).sorted()
    }

    @Test func `a node sends its faults when they change and while they last, and otherwise nothing`() {
        var board = FaultBoard()
        let hosts: [[String]] = [[], [], ["a"], ["a"], ["a"], ["a"], ["a", "b"], [], [], [], [], []]
        var seconds: [Int] = []
        for second in hosts.indices {
            if board.advance(to: at(UInt64(second)), own: news(from: "n1", hosts: hosts[second])) {
                seconds.append(second)
            }
        }
        #expect(seconds == [2, 5, 6, 7])
    }

    @Test func `the hosts of all nodes are joined, and those of a silent node expire`() {
        var board = FaultBoard()
        board.keep(news(from: "n2", hosts: ["web2", "web1"]), now: at(0))
        _ = board.advance(to: at(8), own: news(from: "n1", hosts: ["web1"]))
        #expect(board.faults.map(\.hosts) == [["web1", "web2"]])
        _ = board.advance(to: at(9), own: news(from: "n1", hosts: ["web1"]))
        #expect(board.faults.map(\.hosts) == [["web1"]])
    }

    @Test func `the warnings are bounded, and name a full gateway`() {
        var (board, full) = (FaultBoard(), FaultNews(node: "n2"))
        full.fullGateways = ["web9"]
        board.keep(full, now: at(0))
        board.losses = (10..<40).map { TenantFault(tenant: "app\($0)", cause: .lostHost, hosts: ["web1"]) }
        let warnings = board.warnings
        #expect(warnings.count == FaultBoard.warningsMax + 2)
        expect(warnings.first, mentions: "app10 … lost web1")
        expect(warnings.dropLast().last, mentions: "20 more")
        expect(warnings.last, mentions: "refused … web9")
    }

    @Test func `errors are a fault from one percent of a host's requests`() {
        var counts = TenantCounts()
        #expect(counts.faultCauses.isEmpty)
        (counts.hits, counts.failures) = (1000, 9)
        #expect(counts.faultCauses.isEmpty)
        (counts.tooLarge, counts.refusedConnections) = (1, 1)
        #expect(counts.faultCauses == [.refusedConnections, .errors])
    }

    @Test(arguments: ["started", "returned", "stopped"])
    func `a host is lost until its next event, or for ten minutes`(_ change: String) {
        let loss = [event("lost", "web1", second: 20), event(change, "web1", second: 10)]
        #expect(lost(loss, second: 619) == ["web1"])
        #expect(lost(loss, second: 620).isEmpty)
        #expect(lost([event(change, "web1", second: 21)] + loss, second: 30).isEmpty)
        let others = [event(change, "web2", second: 21), event(change, "web1", second: 21, tenant: "blog")]
        #expect(lost(loss + others, second: 30) == ["web1"])
    }

    @Test func `a loss that repeats an earlier one counts from the repeat`() {
        var loss = event("lost", "web1", second: 10)
        loss.lastUnixMilliseconds = 40_000
        #expect(lost([loss, event("returned", "web1", second: 20)], second: 50) == ["web1"])
    }
}
