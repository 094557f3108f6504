package import ClusterCore

/// A member that could become a voter. Nodes that have left are not included.
package struct VoterCandidate: Hashable, Sendable {
    package var id: NodeID
    /// The node's failure domain, such as a rack or a site; if empty, the node is a domain of its own.
    package var zone: String
    /// Whether the node has been a full member for long enough to be relied on.
    package var isSettled: Bool
    /// Whether the node has been down for so long that another takes its place.
    package var isGone: Bool

    package init(id: NodeID, zone: String = "", isSettled: Bool = true, isGone: Bool = false) {
        self.id = id
        self.zone = zone
        self.isSettled = isSettled
        self.isGone = isGone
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
    /// Voters that are gone are replaced. Without a replacement they stay as long as they are members, so one of three
    /// voters can be down and simply return. Voters are in distinct zones if there are enough. Beyond that, current
    /// voters are preferred.
    package static func next(after present: [NodeID], among members: [VoterCandidate]) -> [NodeID] {
        var rest = members.filter { ($0.isSettled && !$0.isGone) || present.contains($0.id) }
        let well = rest.count { !$0.isGone }
        let count = well < 3 ? min(3, odd(rest.count)) : odd(well)
        var zones: [String: Int] = [:]
        var result: [NodeID] = []
        while result.count < count {
            func cost(_ member: VoterCandidate) -> (Int, Int, Int, NodeID) {
                let crowd = member.zone.isEmpty ? 0 : zones[member.zone] ?? 0
                return (member.isGone ? 1 : 0, crowd, present.contains(member.id) ? 0 : 1, member.id)
            }
            guard let index = rest.indices.min(by: { cost(rest[$0]) < cost(rest[$1]) }) else { break }
            let chosen = rest.remove(at: index)
            zones[chosen.zone, default: 0] += 1
            result.append(chosen.id)
        }
        return result.isEmpty ? present.sorted() : result.sorted()
    }
}
