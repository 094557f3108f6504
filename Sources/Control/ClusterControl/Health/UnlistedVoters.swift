import ClusterCore
import ClusterLog
import Membership

/// The absent voters of a group that its name no longer lists, so that they have probably been terminated.
struct UnlistedVoters: Hashable, Sendable {
    var group: String
    var names: [String]
    /// The member that should force a bootstrap; nil if the other voters can still have a quorum.
    var survivor: String?

    var sentence: String { "\(group) no longer lists \(ClusterCondition.list(names: names))" }

    var remedy: String? {
        survivor.map {
            """
            if these machines are terminated and not only cut off, run 'henge form' on \($0); the cluster then \
            continues without them
            """
        }
    }
}

extension UnlistedVoters {
    /// Nil if there are none, or if another member has a quorum.
    init?(_ cluster: borrowing ClusterState, memory: ClusterMemory, now: Instant) {
        guard let group = cluster.membership.groupName, cluster.log.membersWithQuorum(now: now).isEmpty else {
            return nil
        }
        let (members, voters) = (cluster.membership.members, cluster.log.weakestVoters)
        let silent = members.filter { $0.liveness != .alive }.map {
            RememberedMember(id: $0.id, name: $0.name, endpoint: $0.cluster)
        }
        // After a restart, gossip lacks the members that have not answered since.
        let remembered = memory.missing(from: members + cluster.membership.tombstones, own: cluster.log.id)
        var names: Set<String> = []
        for member in silent + remembered {
            // A replacement that has no log yet does not know the voters.
            let mayVote = voters.isEmpty || voters.contains { $0 == member.id }
            if mayVote, cluster.membership.groupOmits(member.endpoint, now: now) { names.insert(member.label) }
        }
        if names.isEmpty { return nil }
        // A replacement would begin an empty log, and the survivors would discard their items.
        let alive = members.filter { $0.liveness == .alive }.sorted { $0.name < $1.name }
        let survivor = alive.first { voters.contains($0.id) } ?? alive.first { $0.lifecycle == .up } ?? alive.first
        self.init(group: group, names: names.sorted(), survivor: 2 * names.count >= voters.count ? survivor?.name : nil)
    }
}
