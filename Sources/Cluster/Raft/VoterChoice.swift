package import ClusterCore

/// A member that could become a voter. Nodes that have left are not included.
package struct VoterCandidate: Hashable, Sendable {
    /// Whether a member can vote.
    package enum Standing: Hashable, Sendable {
        case ready
        /// It can vote, but is still receiving its slices. It takes a vacant vote, and adds none.
        case joining
        /// It can vote, but has failed repeatedly of late. It gets a vote only to make three.
        case relapsing
        /// It cannot vote at the moment, and may be back soon. It keeps its vote, and gets none.
        case doubtful
        /// It runs, but is stopping or quarantined, or cannot write the log.
        case unfit
        /// It is about to leave for good.
        case draining
        case failed
    }

    package var id: NodeID
    /// The node's failure domain, such as a rack or a site; if empty, the node is a domain of its own.
    package var zone: String
    package var standing: Standing
    /// Whether it does not store what the leader sends. That gives others precedence, and never changes the number of voters.
    package var isLagging = false

    package init(id: NodeID, zone: String = "", standing: Standing = .ready) {
        self.id = id
        self.zone = zone
        self.standing = standing
    }
}

/// Chooses one, three or five voters. An even number tolerates no more failures than the odd number below it.
package enum VoterChoice {
    package static let votersMax = 5

    /// The largest allowed number of voters among `count` nodes.
    private static func odd(_ count: Int) -> Int {
        let count = min(count, votersMax)
        return max(1, count % 2 == 0 ? count - 1 : count)
    }

    /// The first voters of a new log: the same at all founders, since it depends on their ids alone.
    package static func founding(_ founders: [NodeID]) -> [NodeID] {
        Array(founders.sorted().prefix(odd(founders.count)))
    }

    /// The desired voters, sorted by id; the current ones if a change would gain nothing.
    ///
    /// Voters that cannot vote are replaced. Without a replacement five voters become three, and three stay, so one of them
    /// can be down and simply return. Voters are in distinct zones if there are enough. Beyond that, current voters are
    /// preferred, and among them the leader.
    package static func next(
        after present: [NodeID],
        among members: [VoterCandidate],
        leader: NodeID? = nil,
        rules: RaftRules = .all
    ) -> [NodeID] {
        let members = members.map { member in
            var member = member
            // These two only restrict who gets a vote.
            if [.joining, .relapsing].contains(member.standing), present.contains(member.id) {
                member.standing = .ready
            }
            return member
        }
        let count = count(after: present, among: members, rules)
        var rest = members.filter { member in
            switch member.standing {
            case .ready: true
            case .joining: rules.joinersTakeVacantVotes
            case .relapsing: count <= 3
            case .doubtful, .unfit, .draining, .failed: present.contains(member.id)
            }
        }
        guard rest.count >= count else { return present.sorted() }
        var zones: [String: Int] = [:]
        func cost(_ member: VoterCandidate) -> (Int, Int, Int, NodeID) {
            let crowd = member.zone.isEmpty ? 0 : zones[member.zone] ?? 0
            let move = !present.contains(member.id) ? 3 : member.standing == .doubtful ? 2 : member.id == leader ? 0 : 1
            return (rank(member), crowd, move, member.id)
        }
        var result: [NodeID] = []
        while result.count < count, let index = rest.indices.min(by: { cost(rest[$0]) < cost(rest[$1]) }) {
            let chosen = rest.remove(at: index)
            zones[chosen.zone, default: 0] += 1
            result.append(chosen.id)
        }
        return result.sorted()
    }

    /// Members of a lower rank are chosen first, whatever their zones.
    private static func rank(_ member: VoterCandidate) -> Int {
        switch member.standing {
        case .ready, .doubtful: member.isLagging ? 3 : 0
        case .joining: member.isLagging ? 3 : 1
        case .relapsing: member.isLagging ? 3 : 2
        case .unfit, .draining: 4
        case .failed: 5
        }
    }

    /// How many voters there should be.
    private static func count(after present: [NodeID], among members: [VoterCandidate], _ rules: RaftRules) -> Int {
        let voters = members.filter { present.contains($0.id) }
        let ready = members.count { $0.standing == .ready }
        let relapsing = members.count { $0.standing == .relapsing }
        let joining = rules.joinersTakeVacantVotes ? members.count { $0.standing == .joining } : 0
        let doubtful = voters.count { $0.standing == .doubtful }
        let grown = max(odd(rules.growsByReadyMembers ? ready : ready + doubtful), min(3, odd(ready + relapsing)))
        let count = max(grown, min(odd(present.count), odd(ready + doubtful + joining)))
        guard count < 3, present.count >= 3, rules.keepsThreeVoters else { return count }
        // Three voters would have no quorum after the drain.
        if ready + relapsing + joining + doubtful == 1, voters.contains(where: { $0.standing == .draining }) {
            return 1
        }
        // Otherwise only the departure of a member reduces three voters to one.
        let spares = members.count { !present.contains($0.id) && rank($0) < 4 }
        return voters.count + spares >= 3 ? 3 : 1
    }
}
