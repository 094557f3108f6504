import ClusterCore
import PeerProtocol

/// Which cluster a gateway belongs to.
///
/// Gateways on different clusters would serve each other stale values, and one seed can be outdated. A gateway therefore begins
/// with the cluster to which most of its seeds lead, or most of those that respond. It follows another cluster only when no node
/// of its own responds and most of all seeds lead there. It recognizes its cluster by its id or those of the nodes: addresses are reused.
///
/// After a stop or a kill, it asks the seeds first, so that it joins a cluster to which most of them lead, as a new gateway
/// would. Otherwise it returns to the cluster that it has saved, even if no seed is left.
struct ClusterChoice {
    /// What to do about an update from an unknown node.
    enum Decision: Equatable {
        /// The node has joined the cluster.
        case follow
        case changeCluster
        /// The first choice waits for the other seeds.
        case undecided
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
    private(set) var clusterID: UInt64?
    /// The nodes are saved ones, and none has sent an update yet.
    private var isResuming: Bool
    /// The unknown nodes that have responded since the last update, and when each first did. Never iterated.
    private var strangers: [Endpoint: (node: NodeID, since: Instant)] = [:]
    private var hasIgnoredCluster = false

    /// Other seeds than those of the previous process may mean another cluster, so its nodes are then forgotten.
    init(seeds: [String], previous: KnownNodes, rules: ClusterRules) {
        self.rules = rules
        let hasNewSeeds = !previous.seeds.isEmpty && Set(previous.seeds) != Set(seeds)
        addresses = hasNewSeeds && rules.newSeedsResetGateways ? [] : previous.addresses
        ids = addresses.isEmpty || !rules.gatewaysSwitchBySeeds ? [] : previous.ids
        clusterID = ids.isEmpty ? nil : previous.clusterID
        isResuming = previous.isSaved && !addresses.isEmpty
    }

    /// Whether no cluster has been chosen.
    var isOpen: Bool { addresses.isEmpty }

    /// Whether the next update is the first since a cold start, before which the seeds are asked.
    var startsAtSeeds: Bool { isOpen || isResuming }

    /// False if only the node's update can tell.
    func isMember(_ node: NodeID, at address: Endpoint) -> Bool {
        ids.isEmpty ? addresses == [address] : ids.contains(node)
    }

    /// Returns whether this unknown node is new at the address.
    mutating func noteStranger(_ node: NodeID, at address: Endpoint, now: Instant) -> Bool {
        guard strangers[address]?.node != node else { return false }
        strangers[address] = (node, now)
        return true
    }

    mutating func noteSilence(at address: Endpoint) { strangers[address] = nil }

    /// Without ids, most of the nodes must be at remembered addresses.
    private func isOwn(_ update: TopologyUpdate) -> Bool {
        if let clusterID, update.clusterID == clusterID { return true }
        guard ids.isEmpty else { return update.nodes.contains { ids.contains($0.nodeGeneration.node) } }
        return 2 * update.nodes.count { addresses.contains($0.cluster) } > max(addresses.count, update.nodes.count)
    }

    /// The addresses to try, in order: the members at random, the one that has just failed last, and then the other seeds.
    func candidates(seeds: [Endpoint], failed: Endpoint?, using random: inout Xoshiro256) -> [Endpoint] {
        var members = addresses.shuffled(using: &random)
        if let failed, let index = members.firstIndex(of: failed) { members.swapAt(index, members.count - 1) }
        let others = seeds.filter { !members.contains($0) }.shuffled(using: &random)
        if isResuming { return seeds.shuffled(using: &random) + members.filter { !seeds.contains($0) } }
        // The first choice need not wait for the silent seeds a second time.
        return isOpen
            ? others.filter { strangers[$0] != nil } + others.filter { strangers[$0] == nil } : members + others
    }

    /// The same right after the first choice. The gateways have come to the seeds, and spread over the cluster.
    func candidates(afterChoosingAmong seeds: [Endpoint], using random: inout Xoshiro256) -> [Endpoint] {
        seeds.filter { !addresses.contains($0) }.prefix(Self.checkedSeedsMax) + addresses.shuffled(using: &random)
    }

    /// - Parameters:
    ///   - isClusterGone: no known node has responded for a whole round of attempts.
    ///   - roundBeganAt: every seed has been tried since a node that was first heard before this.
    mutating func decide(
        about update: TopologyUpdate,
        from address: Endpoint,
        seeds: GatewaySeeds,
        isClusterGone: Bool,
        roundBeganAt: Instant
    ) -> Decision {
        if isOwn(update) { return .follow }
        let heardAt = strangers[address]?.since ?? .distantFuture
        let (voters, total) = seeds.voters(like: address, since: startsAtSeeds ? Instant(nanoseconds: 0) : heardAt)
        // A seed leads to the update's cluster if one of its nodes has responded there, or is listed with that address.
        let votes = voters.count { seed in
            update.nodes.contains { node in
                strangers[seed].map { $0.node == node.nodeGeneration.node } ?? (node.cluster == seed)
            }
        }
        let hasMost = votes > 0 && (2 * votes > total || !rules.gatewaysFollowMostSeeds)
        if isOpen {
            let against = voters.count { seed in
                strangers[seed].map { other in !update.nodes.contains { $0.nodeGeneration.node == other.node } }
                    ?? false
            }
            if hasMost || (heardAt < roundBeganAt && votes > against) { return .follow }
            return heardAt < roundBeganAt ? .ignore(isFirst: !exchange(&hasIgnoredCluster, with: true)) : .undecided
        }
        guard isClusterGone || isResuming || !rules.gatewaysKeepCluster, hasMost || !rules.gatewaysSwitchBySeeds else {
            return .ignore(isFirst: !exchange(&hasIgnoredCluster, with: true))
        }
        hasIgnoredCluster = false
        return .changeCluster
    }

    mutating func adopt(_ update: TopologyUpdate) {
        (addresses, ids) = (update.nodes.map(\.cluster), update.nodes.map(\.nodeGeneration.node))
        (hasUpdate, isResuming, strangers, clusterID) = (true, false, [:], update.clusterID)
    }
}
