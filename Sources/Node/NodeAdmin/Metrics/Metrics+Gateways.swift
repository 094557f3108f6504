import CacheNode
import NodeRuntime
import Reactor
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
        let facts = shared.facts()
        page.counter(
            "henge_gateway_refusals_total",
            "Connections of this gateway's workers that a node closed during the handshake.",
            facts.refusalsByNodes
        )
        nearCache(facts, configuration, &page)
        traffic(facts, &page)
        page.add(shared.openMisses.statistics(now: SystemClock.monotonic()))
        process(allowedBytes: HostFacts.current(environment: [:]).memoryBytes, &page)
        return page.text
    }

    static func nearCache(_ facts: NodeStatistics, _ configuration: RuntimeConfiguration, _ page: inout Page) {
        let limitBytes = configuration.dataPlane.near.memoryBytes * configuration.workers
        page.counter("henge_near_hits_total", "Reads whose value came from the near cache.", facts.commands.nearHits)
        page.counter(
            "henge_near_saved_bytes_total",
            "Bytes of values that came from the near cache.",
            facts.commands.nearSavedBytes
        )
        page.counter(
            "henge_near_fetched_bytes_total",
            "Bytes of values that were long enough for the near cache, and came from a node.",
            facts.commands.nearFetchedBytes
        )
        page.counter(
            "henge_near_waits_total",
            "Reads that waited while another read fetched their value.",
            facts.commands.nearWaits
        )
        page.counter(
            "henge_near_repeats_total",
            "Requests that were repeated, because a large value had changed or an entry was gone.",
            facts.commands.nearRepeats
        )
        page.gauge(
            "henge_near_bytes",
            "Memory that the entries of the near cache take, in bytes.",
            UInt64(facts.buffers.nearBytes)
        )
        page.gauge("henge_near_limit_bytes", "The size of the near cache, in bytes.", UInt64(limitBytes))
        page.counter(
            "henge_local_reads_total",
            "Reads that were answered from the near cache without a round trip.",
            facts.commands.localReads
        )
        page.counter(
            "henge_local_reads_unleased_total",
            "Reads of granted keys that went to a node for lack of a lease.",
            facts.commands.unleasedReads
        )
    }

    /// A node's view of the gateways.
    static func gateways(_ statistics: GatewayRegister.Statistics, _ facts: NodeStatistics, _ page: inout Page) {
        let commands = facts.commands
        page.counter(
            "henge_gateway_saved_bytes_total",
            "Bytes of values that this node did not send, because a near cache had them.",
            facts.shards.omittedBytes
        )
        page.gauge("henge_gateways", "Gateways that are connected to this node.", UInt64(statistics.gateways))
        page.gauge("henge_gateway_links", "Connections from gateways to this node.", UInt64(statistics.links))
        page.gauge(
            "henge_gateway_links_limit",
            "The most connections from gateways that this node accepts; the limit on open files may lower it.",
            UInt64(statistics.linksMax)
        )
        page.counter(
            "henge_gateway_links_refused_total",
            "Connections from gateways that were closed because of the limit, or of a frame that a gateway may not send.",
            statistics.refusedLinks
        )
        page.counter(
            "henge_gateway_requests_denied_total",
            "Requests from gateways whose key lacks the tenant or the right, or that this node's settings forbid.",
            commands.denied
        )
        let (requests, duration) = ("henge_gateway_requests_total", "henge_gateway_request_duration_seconds")
        let errors = "henge_gateway_request_errors_total"
        page.family(requests, "counter", "Requests that this node executed for gateways, one per key, without retries.")
        page.sample(requests, [("operation", "read"), ("status", "hit")], commands.gatewayHits)
        page.sample(requests, [("operation", "read"), ("status", "miss")], commands.gatewayMisses)
        page.sample(requests, [("operation", "write"), ("status", "done")], commands.gatewayWrites)
        let responses = "henge_gateway_replica_responses_total"
        page.family(
            responses,
            "counter",
            "Responses to gateways' writes that were left to this node as the replica. It omits one if the link is gone or full."
        )
        page.sample(responses, [("result", "sent")], commands.replicaResponses)
        page.sample(responses, [("result", "omitted")], commands.omittedReplicaResponses)
        let reported = [("read", statistics.latencies.reads), ("write", statistics.latencies.writes)]
        page.family(duration, "histogram", "Seconds that clients waited at the gateways that report to this node.")
        for (operation, part) in reported { page.histogram(duration, [("operation", operation)], part.histogram) }
        page.family(errors, "counter", "Client requests that failed at the gateways that report to this node.")
        for (operation, part) in reported { page.sample(errors, [("operation", operation)], part.errors) }
        localReads(facts, &page)
    }

    private static func localReads(_ facts: NodeStatistics, _ page: inout Page) {
        let (shards, holders) = (facts.shards, facts.holders)
        page.counter(
            "henge_gateway_local_reads_total",
            "Reads of this node's keys that gateways answered by themselves. They count in henge_gateway_requests_total too.",
            facts.commands.gatewayLocalReads
        )
        page.gauge(
            "henge_local_keys",
            "Keys that are granted for local reads, or were revoked in the last ten minutes.",
            UInt64(facts.grants.count)
        )
        page.gauge(
            "henge_local_keys_limit",
            "The most keys that this node grants for local reads.",
            UInt64(facts.grants.countMax)
        )
        page.gauge(
            "henge_local_holders",
            "Links of gateways and nodes that have asked for a lease in the last ten minutes.",
            UInt64(holders.holders)
        )
        page.counter("henge_local_grants_total", "Grants for local reads that were given or renewed.", shards.grants)
        page.counter("henge_local_revocations_total", "Keys whose grants were revoked.", shards.revocations)
        page.counter(
            "henge_local_waits_total",
            "Attempts that waited for holders to give up a key.",
            shards.holderWaits
        )
        page.counter(
            "henge_local_long_waits_total",
            "Keys whose writes waited over 20 ms, until the lease of a silent holder had ended.",
            shards.longHolderWaits
        )
        let (overflows, suspensions) = ("henge_local_overflows_total", "henge_local_suspensions_total")
        page.family(
            overflows,
            "counter",
            "Grants and leases that were refused because of the limit on keys or on links."
        )
        page.sample(overflows, [("limit", "keys")], shards.grantOverflows)
        page.sample(overflows, [("limit", "links")], holders.overflows)
        page.family(suspensions, "counter", "Times that one slow link, or all links, got no lease for a while.")
        page.sample(suspensions, [("scope", "link")], holders.suspensions)
        page.sample(suspensions, [("scope", "node")], holders.totalSuspensions)
    }
}
