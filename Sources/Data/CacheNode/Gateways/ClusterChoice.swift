import ClusterCore
import PeerProtocol

/// Which cluster a gateway belongs to.
///
/// Gateways on different clusters would serve each other stale values. A gateway therefore begins with the cluster of the
/// lowest seed address that responds, and follows another cluster only when no node of its own responds. It recognizes its
/// cluster by the ids of the nodes, which every release sends.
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
    /// Empty until the first update.
    private var ids: [NodeID] = []
    private var hasIgnoredCluster = false

    /// Other seeds than those of the previous process may mean another cluster, so its nodes are then forgotten.
    init(seeds: [String], previous: KnownNodes, rules: ClusterRules) {
        self.rules = rules
        let hasNewSeeds = !previous.seeds.isEmpty && Set(previous.seeds) != Set(seeds)
        addresses = hasNewSeeds && rules.newSeedsResetGateways ? [] : previous.addresses
    }

    /// Whether any cluster will do.
    var isOpen: Bool { addresses.isEmpty }

    var hasUpdate: Bool { !ids.isEmpty }

    /// Until the first update, only the remembered addresses identify the cluster.
    func isMember(_ node: NodeID, at address: Endpoint) -> Bool {
        hasUpdate ? ids.contains(node) : isOpen || addresses.contains(address)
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
    mutating func decide(about update: TopologyUpdate, isClusterGone: Bool) -> Decision {
        if update.nodes.contains(where: { isMember($0.nodeGeneration.node, at: $0.cluster) }) { return .follow }
        guard isClusterGone || !rules.gatewaysKeepCluster else {
            return .ignore(isFirst: !exchange(&hasIgnoredCluster, with: true))
        }
        hasIgnoredCluster = false
        return .changeCluster
    }

    mutating func adopt(_ update: TopologyUpdate) {
        (addresses, ids) = (update.nodes.map(\.cluster), update.nodes.map(\.nodeGeneration.node))
    }
}
