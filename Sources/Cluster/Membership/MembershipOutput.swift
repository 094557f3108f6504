import ClusterCore

/// The messages and effects of one call, in order. The parts append to it, and `GossipTransport` encodes it.
struct MembershipOutput {
    /// The transports that a message uses.
    enum Route {
        /// A reply uses the transport of its request. Other messages use UDP unless it is known to be blocked.
        case usual
        /// Sends a copy over TCP too.
        case alsoTCP
        /// Sends a copy over TCP too if the datagram that caused it came over TCP from another address.
        case alsoTCPIfCauseWasStreamed
        /// Repeats an earlier message over TCP, unless that already used TCP.
        case repeatOverTCP
        /// Uses UDP even where it is known to be blocked.
        case onlyUDP
    }

    struct Message {
        var body: GossipMessage
        var endpoint: Endpoint
        var target: NodeID?
        var entries: [GossipEntry]
        var route: Route
    }

    enum Item {
        case effect(MembershipEffect)
        case message(Message)
        /// One unacknowledged update for several members. It is encoded only once.
        case gossip([GossipEntry], to: [(id: NodeID, endpoint: Endpoint)])
    }

    private(set) var items: [Item] = []

    mutating func append(_ effect: MembershipEffect) { items.append(.effect(effect)) }

    mutating func log(_ event: MembershipEvent) { append(.event(event)) }

    mutating func send(
        _ body: GossipMessage,
        to endpoint: Endpoint,
        target: NodeID?,
        entries: [GossipEntry] = [],
        route: Route = .usual
    ) {
        items.append(.message(Message(body: body, endpoint: endpoint, target: target, entries: entries, route: route)))
    }

    mutating func send(
        _ body: GossipMessage,
        to member: MemberRecord,
        entries: [GossipEntry] = [],
        route: Route = .usual
    ) {
        send(body, to: member.cluster, target: member.id, entries: entries, route: route)
    }

    mutating func gossip(_ entries: [GossipEntry], to members: [MemberRecord]) {
        items.append(.gossip(entries, to: members.map { ($0.id, $0.cluster) }))
    }
}
