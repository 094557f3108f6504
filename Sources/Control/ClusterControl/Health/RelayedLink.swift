import ClusterCore
import Membership
import PeerProtocol

/// A member that another one reaches only through a third, by their names.
package struct RelayedLink: Hashable, Sendable {
    package var from: String
    package var to: String
    package var via: String

    package init(from: String, to: String, via: String) { (self.from, self.to, self.via) = (from, to, via) }
}

extension ClusterState {
    /// The relayed links of the whole cluster. Each direction is an entry.
    var relayedLinks: [RelayedLink] {
        var links: [RelayedLink] = []
        for (from, report) in relayReports {
            for (target, relay) in report.relays where membership.record(of: target)?.isLiving == true {
                links.append(RelayedLink(from: from, to: name(of: target), via: name(of: relay)))
            }
        }
        return links.sorted { ($0.from, $0.to) < ($1.from, $1.to) }
    }

    /// The members that some gateways reach only through a relay, with the number of those gateways.
    var relayedGateways: [(name: String, count: Int)] {
        let affected = relayReports.filter { $0.report.gatewayCount > 0 }.sorted { $0.name < $1.name }
        return affected.map { (name: $0.name, count: Int($0.report.gatewayCount)) }
    }

    private var relayReports: [(name: String, report: RelayReport)] {
        guard !peers.relaying.isEmpty || peers.contains(where: { !$0.report.relaying.isEmpty }) else { return [] }
        var reports: [(name: String, report: RelayReport)] = []
        for (index, record) in presentMembers where record.isLiving {
            reports.append((record.name, index == PeerTable.ownIndex ? peers.relaying : peers[index].report.relaying))
        }
        return reports
    }
}
