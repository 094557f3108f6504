import CacheNode
import NodeRuntime
import Release
import Settings

extension Metrics {
    /// A gateway's `/metrics`.
    static func text(ofGateway shared: SharedState, _ condition: TopologyFollower.Condition) -> String {
        var page = Page()
        page.family(
            "henge_gateway_info",
            "gauge",
            "Always 1. The labels give the cluster, this gateway and its version."
        )
        let configuration = shared.configuration
        let labels = [
            ("cluster", configuration.clusterName), ("gateway", configuration.name), ("version", Release.version),
        ]
        page.sample("henge_gateway_info", labels, 1)
        page.family("henge_gateway_state", "gauge", "1 for the gateway's current state, 0 for the other states.")
        let states: [(String, TopologyFollower.Condition)] = [
            ("starting", .starting), ("serving", .following), ("no_quorum", .withoutQuorum), ("cut_off", .cutOff),
        ]
        for (name, state) in states {
            page.sample("henge_gateway_state", [("state", name)], state == condition ? 1 : 0)
        }
        traffic(shared.facts(), &page)
        process(allowedBytes: HostFacts.current(environment: [:]).memoryBytes, &page)
        return page.text
    }

    /// A node's view of the gateways.
    static func gateways(_ figures: GatewayRegister.Figures, _ commands: CommandCounters, _ page: inout Page) {
        page.gauge("henge_gateways", "Gateways that are connected to this node.", UInt64(figures.gateways))
        page.gauge("henge_gateway_links", "Connections from gateways to this node.", UInt64(figures.links))
        page.gauge(
            "henge_gateway_links_limit",
            "The most connections from gateways that this node accepts; the limit on open files may lower it.",
            UInt64(figures.linksMax)
        )
        page.counter(
            "henge_gateway_links_refused_total",
            "Connections from gateways that were closed because of the limit, or of a frame that a gateway may not send.",
            figures.refusedLinks
        )
        page.counter(
            "henge_gateway_requests_denied_total",
            "Requests from gateways whose key lacks the tenant or the right.",
            commands.denied
        )
    }
}
