import NodeRuntime

extension Metrics.Page {
    mutating func add(_ relays: RelayRegister.Statistics) {
        gauge(
            "henge_relayed_peers",
            "Members that this process reaches only through a third member. 'henge doctor' names the broken link.",
            UInt64(relays.links.count)
        )
        gauge(
            "henge_relay_connections",
            "Connections that this node relays for others. The limit is 256.",
            UInt64(relays.connections)
        )
        counter("henge_relay_bytes_total", "Bytes that this node has relayed for others.", relays.bytes)
        counter(
            "henge_relay_refusals_total",
            "Connections that this node did not relay because it had reached its limit.",
            relays.refusals
        )
    }
}
