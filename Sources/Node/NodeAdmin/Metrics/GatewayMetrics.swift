import CacheNode
import NodeRuntime
import Release

/// A gateway's own state, a node's view of the gateways, the near cache and local reads.
enum GatewayMetrics {
    private typealias Gateway = (
        facts: NodeStatistics, configuration: RuntimeConfiguration, condition: TopologyFollower.Condition
    )

    static func text(
        ofGateway shared: SharedState,
        _ facts: NodeStatistics,
        _ condition: TopologyFollower.Condition
    ) -> String {
        gateway.text((facts, shared.configuration, condition)) + nearCacheText(facts, shared.configuration)
    }

    static func text(ofNode shared: SharedState, _ facts: NodeStatistics) -> String {
        let text = links.text(shared.gateways.statistics) + requests.text(facts.commands.routing) + grants.text(facts)
        let hasNearCache = shared.configuration.dataPlane.near.memoryBytes > 0
        return hasNearCache ? text + nearCacheText(facts, shared.configuration) : text
    }

    private static func nearCacheText(_ facts: NodeStatistics, _ configuration: RuntimeConfiguration) -> String {
        let limitBytes = configuration.dataPlane.near.memoryBytes * configuration.workers
        return nearReads.text(facts.commands.routing) + nearMemory.text((facts.buffers.nearBytes, limitBytes))
    }

    private static let gateway: MetricTable<Gateway> = [
        .gauge("henge_gateway_info") {
            Series([
                "cluster": $0.configuration.clusterName, "gateway": $0.configuration.name, "version": Release.version,
            ])
        }: "Always 1. The labels give the cluster, this gateway and its version.",
        .gauge("henge_gateway_state") { states(current: $0.condition) }:
            "1 for the gateway's current state, 0 for the other states.",
        .counter("henge_gateway_refusals_total", \.facts.refusalsByNodes):
            "Connections of this gateway's workers that a node closed during the handshake.",
    ]

    private static let nearReads: MetricTable<RoutingCounters> = [
        .counter("henge_near_hits_total", \.nearHits): "Reads whose value came from the near cache.",
        .counter("henge_near_saved_bytes_total", \.nearSavedBytes): "Bytes of values that came from the near cache.",
        .counter("henge_near_fetched_bytes_total", \.nearFetchedBytes):
            "Bytes of values that were long enough for the near cache, and came from a node.",
        .counter("henge_near_waits_total", \.nearWaits): "Reads that waited while another read fetched their value.",
        .counter("henge_near_repeats_total", \.nearRepeats):
            "Requests that were repeated, because a large value had changed or an entry was gone.",
        .counter("henge_local_reads_total", \.localReads):
            "Reads that were answered from the near cache without a round trip.",
        .counter("henge_local_reads_unleased_total", \.unleasedReads):
            "Reads of granted keys that went to a node for lack of a lease.",
        .counter("henge_local_fetches_ahead_total", \.fetchesAhead):
            "Keys that were asked for because they usually follow a key that was read.",
        .counter("henge_local_fetches_ahead_used_total", \.usedFetchesAhead):
            "Keys that were fetched ahead, and then read locally.",
    ]

    private static let nearMemory: MetricTable<(bytes: Int, limitBytes: Int)> = [
        .gauge("henge_near_bytes", \.bytes): "Memory that the entries of the near cache take, in bytes.",
        .gauge("henge_near_limit_bytes", \.limitBytes): "The size of the near cache, in bytes.",
    ]

    private static let links: MetricTable<GatewayRegister.Statistics> = [
        .gauge("henge_gateways", \.gateways): "Gateways that are connected to this node.",
        .gauge("henge_gateway_links", \.links): "Connections from gateways to this node.",
        .gauge("henge_gateway_links_limit", \.linksMax):
            "The most connections from gateways that this node accepts; the limit on open files may lower it.",
        .counter("henge_gateway_links_refused_total", \.refusedLinks):
            "Connections from gateways that were closed because of the limit, or of a frame that a gateway may not send.",
        .histogram("henge_gateway_request_duration_seconds") {
            Series(by: "operation", ["read": $0.latencies.reads.histogram, "write": $0.latencies.writes.histogram])
        }: "Seconds that clients waited at the gateways that report to this node.",
        .counter("henge_gateway_request_errors_total") {
            Series(by: "operation", ["read": $0.latencies.reads.errors, "write": $0.latencies.writes.errors])
        }: "Client requests that failed at the gateways that report to this node.",
    ]

    private static let requests: MetricTable<RoutingCounters> = [
        .counter("henge_gateway_requests_total") {
            [
                Series(["operation": "read", "status": "hit"], $0.gatewayHits),
                Series(["operation": "read", "status": "miss"], $0.gatewayMisses),
                Series(["operation": "write", "status": "done"], $0.gatewayWrites),
            ]
        }: "Requests that this node executed for gateways, one per key, without retries.",
        .counter("henge_gateway_requests_denied_total", \.denied):
            "Requests from gateways whose key lacks the tenant or the right, or that this node's settings forbid.",
        .counter("henge_gateway_local_reads_total", \.gatewayLocalReads):
            "Reads of this node's keys that gateways answered by themselves. They count in henge_gateway_requests_total too.",
        .counter("henge_gateway_replica_responses_total") {
            Series(by: "result", ["sent": $0.replicaResponses, "omitted": $0.omittedReplicaResponses])
        }:
            "Responses to gateways' writes that were left to this node as the replica. "
            + "It omits one if the link is gone or full.",
    ]

    private static let grants: MetricTable<NodeStatistics> = [
        .counter("henge_gateway_saved_bytes_total", \.shards.omittedBytes):
            "Bytes of values that this node did not send, because a near cache had them.",
        .gauge("henge_local_keys", \.grants.count):
            "Keys that are granted for local reads, or were revoked in the last ten minutes.",
        .gauge("henge_local_keys_limit", \.grants.countMax): "The most keys that this node grants for local reads.",
        .gauge("henge_local_holders", \.holders.holders):
            "Links of gateways and nodes that have asked for a lease in the last ten minutes.",
        .counter("henge_local_grants_total", \.shards.grants): "Grants for local reads that were given or renewed.",
        .counter("henge_local_revocations_total", \.shards.revocations): "Keys whose grants were revoked.",
        .counter("henge_local_waits_total", \.shards.holderWaits): "Attempts that waited for holders to give up a key.",
        .counter("henge_local_long_waits_total", \.shards.longHolderWaits):
            "Keys whose writes waited over 20 ms, until the lease of a silent holder had ended.",
        .counter("henge_local_overflows_total") {
            Series(by: "limit", ["keys": $0.shards.grantOverflows, "links": $0.holders.overflows])
        }: "Grants and leases that were refused because of the limit on keys or on links.",
        .counter("henge_local_suspensions_total") {
            Series(by: "scope", ["link": $0.holders.suspensions, "node": $0.holders.totalSuspensions])
        }: "Times that one slow link, or all links, got no lease for a while.",
    ]

    private static func states(current: TopologyFollower.Condition) -> Series {
        let states: KeyValuePairs<String, TopologyFollower.Condition> = [
            "starting": .starting, "serving": .following, "no_quorum": .withoutQuorum, "cut_off": .cutOff,
        ]
        return Series(by: "state", states, named: \.key) { $0.value == current }
    }
}
