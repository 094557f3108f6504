import ClusterCore
import PeerProtocol

/// Which cluster a gateway belongs to.
///
/// Gateways on different clusters would serve each other stale values. A gateway therefore begins with the cluster of the
/// lowest seed address that responds, and follows another cluster only when no node of its own responds and a seed names
/// the other. It recognizes its cluster by the ids of the nodes, which every release sends: addresses are reused.
struct ClusterChoice {
    /// What to do about an update from an unknown node.
    enum Decision: Equatable {
        /// The node has joined the cluster.
        case follow
        case changeCluster
        /// `isFirst`: no other cluster has been ignored since the start, or since the last change.
        case ignore(isFirst: Bool)
    }

    /// A gateway that has chosen a cluster looks for a second one at so many of the seed addresses that are not its nodes'.
    private static let checkedSeedsMax = 2

    private let rules: ClusterRules
    /// The cluster addresses of the nodes: from the last update, or until then from the previous process.
    private(set) var addresses: [Endpoint]
    /// Their ids. Empty until the first update if the previous process passed none.
    private(set) var ids: [NodeID]
    private(set) var hasUpdate = false
    /// The unknown nodes that have responded since the last update, and when each first did. Never iterated.
    private var strangers: [Endpoint: (node: NodeID, since: Instant)] = [:]
    private var hasIgnoredCluster = false

    /// Other seeds than those of the previous process may mean another cluster, so its nodes are then forgotten.
    init(seeds: [String], previous: KnownNodes, rules: ClusterRules) {
        self.rules = rules
        let hasNewSeeds = !previous.seeds.isEmpty && Set(previous.seeds) != Set(seeds)
        addresses = hasNewSeeds && rules.newSeedsResetGateways ? [] : previous.addresses
        ids = addresses.isEmpty || !rules.gatewaysSwitchBySeeds ? [] : previous.ids
    }

    /// Whether any cluster will do.
    var isOpen: Bool { addresses.isEmpty }

    /// False if only the node's update can tell.
    func isMember(_ node: NodeID, at address: Endpoint) -> Bool {
        ids.isEmpty ? isOpen || addresses == [address] : ids.contains(node)
    }

    /// Returns whether this unknown node is new at the address.
    mutating func noteStranger(_ node: NodeID, at address: Endpoint, now: Instant) -> Bool {
        guard strangers[address]?.node != node else { return false }
        strangers[address] = (node, now)
        return true
    }

    /// Without ids, most of the nodes must be at remembered addresses.
    private func isOwn(_ update: TopologyUpdate) -> Bool {
        guard ids.isEmpty else { return update.nodes.contains { ids.contains($0.nodeGeneration.node) } }
        return 2 * update.nodes.count { addresses.contains($0.cluster) } > max(addresses.count, update.nodes.count)
    }

    /// The addresses to try, in order: the members at random, the one that has just failed last, and then the other seeds.
    func candidates(seeds: [Endpoint], failed: Endpoint?, using random: inout Xoshiro256) -> [Endpoint] {
        var members = addresses.shuffled(using: &random)
        if let failed, let index = members.firstIndex(of: failed) { members.swapAt(index, members.count - 1) }
        let others = seeds.filter { !members.contains($0) }
        return members + (rules.gatewaysPreferLowestSeed ? others.sorted() : others.shuffled(using: &random))
    }

    /// The same right after the first choice. All gateways have come to one node, so they spread over its cluster.
    func candidates(afterChoosingBefore untried: ArraySlice<Endpoint>, using random: inout Xoshiro256) -> [Endpoint] {
        untried.filter { !addresses.contains($0) }.prefix(Self.checkedSeedsMax) + addresses.shuffled(using: &random)
    }

    /// - Parameter isClusterGone: no known node has responded for a whole round of attempts.
    mutating func decide(
        about update: TopologyUpdate,
        from address: Endpoint,
        seeds: GatewaySeeds,
        isClusterGone: Bool
    ) -> Decision {
        if isOwn(update) { return .follow }
        let isSeed = strangers[address].map { seeds.include(address, since: $0.since) } ?? false
        guard isClusterGone || !rules.gatewaysKeepCluster, isSeed || !rules.gatewaysSwitchBySeeds else {
            return .ignore(isFirst: !exchange(&hasIgnoredCluster, with: true))
        }
        hasIgnoredCluster = false
        return .changeCluster
    }

    mutating func adopt(_ update: TopologyUpdate) {
        (addresses, ids) = (update.nodes.map(\.cluster), update.nodes.map(\.nodeGeneration.node))
        (hasUpdate, strangers) = (true, [:])
    }
}
