import ClusterCore

/// The members that gossip knows, including this node. The list is empty until gossip has reported.
struct MemberList: Sendable {
    let own: NodeID
    /// The members, sorted by id and generation.
    let all: [LogMember]

    init(own: NodeID, _ members: [LogMember] = []) {
        self.own = own
        all = members.sorted { $0.nodeGeneration < $1.nodeGeneration }
    }

    var isEmpty: Bool { all.isEmpty }

    var pace: ClusterPace { ClusterPace(members: all.count) }

    /// The newest generation of a node.
    subscript(node: NodeID) -> LogMember? {
        let end = all.partitionPoint { $0.nodeGeneration.node <= node }
        return end > 0 && all[end - 1].nodeGeneration.node == node ? all[end - 1] : nil
    }

    /// The other members that are not down.
    var liveOthers: [NodeGeneration] { all.filter(isLiveOther).map(\.nodeGeneration) }

    /// The part of `liveOthers` that this node asks in one of `ClusterPace.surveyRounds` rounds.
    func addressees(inRound round: Int) -> [NodeGeneration] {
        // Each node starts elsewhere, so that no member is asked by all at once.
        let first = (round + Int(UInt16(truncatingIfNeeded: own.low))) % pace.surveyRounds
        return stride(from: first, to: all.count, by: pace.surveyRounds)
            .filter { isLiveOther(all[$0]) }.map { all[$0].nodeGeneration }
    }

    /// The nodes that are down in this list, and alive in the same generation in a newer one.
    func returned(in newer: [LogMember]) -> [NodeID] {
        newer.filter { member in
            guard !member.isDown, let old = self[member.nodeGeneration.node] else { return false }
            return old.nodeGeneration == member.nodeGeneration && old.isDown
        }.map(\.nodeGeneration.node)
    }

    private func isLiveOther(_ member: LogMember) -> Bool { !member.isDown && member.nodeGeneration.node != own }
}
