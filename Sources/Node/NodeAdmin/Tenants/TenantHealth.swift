import AdminServer
import CacheNode
import ClusterCore
import NodeRuntime
import Reactor
import Synchronization

/// Fills a node's `FaultBoard`, and sends its news to the other members.
final class TenantHealth: Sendable {
    /// The most hosts of a fault, and the most gateways, that a node sends.
    private static let hostsMax = 20

    private let node: Node
    private let others: MemberReports
    private let state = Mutex(FaultBoard())

    init(node: Node, others: MemberReports) { (self.node, self.others) = (node, others) }

    var board: FaultBoard { state.withLock { $0 } }

    func keep(_ news: FaultNews) { state.withLock { $0.keep(news, now: SystemClock.monotonic()) } }

    /// Call it each second.
    ///
    /// - Parameters:
    ///   - faults: those of this node's clients and gateways.
    ///   - lost: as from `LostHost.find`.
    func advance(faults: [TenantFault], lost: [LostHost: UInt64]) async {
        let (shared, now) = (node.shared, SystemClock.monotonic())
        var losses: [TenantFault] = []
        for (host, age) in lost where LostHost.faultMilliseconds.contains(age) {
            // The removal of an application disconnects its gateways.
            if shared.applications[host.tenant]?.exists == false { continue }
            losses.append(TenantFault(tenant: host.tenant, cause: .lostHost, hosts: [host.name]))
        }
        let news = self.news(faults: faults, now: now)
        let isDue = state.withLock { [losses] board in
            board.losses = losses
            return board.advance(to: now, own: news)
        }
        // A tenant that only its lost gateway has named must stay listed.
        for fault in losses { shared.tenantRegister.withState { _ = $0.roster.learn(fault.tenant, now: now) } }
        guard isDue else { return }
        let members = await node.otherLivingMembers()
        let _: [String: Bool] = await others.ask(MemberQuestion.keepFaults(news).target, of: members)
    }

    private func news(faults: [TenantFault], now: Instant) -> FaultNews {
        var news = FaultNews(node: node.shared.configuration.name)
        news.faults = TenantFault.sum(faults).map {
            TenantFault(tenant: $0.tenant, cause: $0.cause, hosts: Array($0.hosts.prefix(Self.hostsMax)))
        }
        let gateways = node.shared.tenantRegister.withState { $0.roster.gateways }
        let full = gateways.values.filter { gateway in
            guard let refusedAt = gateway.refusedAt else { return false }
            return now.milliseconds(since: refusedAt) < ProblemWatch.refusalMilliseconds
        }
        news.fullGateways = Array(Set(full.map(\.name)).sorted().prefix(Self.hostsMax))
        return news
    }
}
