import ClusterCore

/// Decides from the seeds whether an unknown node belongs with this one.
///
/// One seed can be outdated, and lead to another cluster. So it is not enough that one of the two nodes names the other.
/// They must also have the same seed list, or name each other, or one of them must be blank and have no better place to go.
struct SeedEvidence {
    /// For how long a blank node waits for the other seeds before it gives up on a cluster, or takes it on half of them.
    private static let patienceMilliseconds: UInt64 = 500

    let contacts: SeedContacts
    let introductions: Introductions
    let own: Endpoint
    /// This node is not part of a cluster, and remembers none.
    let isBlank: Bool
    let now: Instant

    /// Nil if that depends on a lookup or on answers that are still to come.
    func accepts(_ node: Introductions.Entry) -> Bool? {
        let hasSeeds = !contacts.seeds.isEmpty
        let hasSameSeeds =
            node.seedListHash == (hasSeeds ? contacts.listHash : SeedContacts.hash(of: [own]))
            || (hasSeeds && node.isBlank && node.seedListHash == contacts.newcomerListHash)
        // A blank node without seeds may be a reinstalled first node, which would otherwise start a second cluster.
        if node.namesThisNode, hasSameSeeds || (isBlank && !hasSeeds) { return true }
        guard node.isNamed == true else { return isBlank && node.isOfSameGroup ? followsGroup(to: node) : node.isNamed }
        if hasSameSeeds || node.namesThisNode || (node.isBlank && !node.hasSeeds) { return true }
        guard isBlank else { return false }
        return node.isBlank ? nil : isChosen(node)
    }

    /// A blank node takes the cluster of any machine of its group if the name has shown it only blank ones, with which it
    /// would otherwise form a second cluster. It rejects none, because the next answer may list that machine.
    private func followsGroup(to node: Introductions.Entry) -> Bool? {
        let areAllBlank = contacts.contacts.allSatisfy { !$0.isSeed || $0.isSelf || $0.answer?.joined == false }
        return !node.isBlank && areAllBlank && contacts.unresolvedCount == 0 ? true : nil
    }

    /// Whether the seeds of this blank node lead to that node's cluster. Blank seeds have no say.
    private func isChosen(_ node: Introductions.Entry) -> Bool? {
        let named = introductions.current(at: now).filter { $0.isNamed == true && $0.endpoint != node.endpoint }
        let members = named.filter { !$0.isBlank }
        let votes = 1 + members.count { $0.clusterID == node.clusterID }
        let others = contacts.list.count { $0 != own } + contacts.unresolvedCount - named.count(where: \.isBlank)
        if 2 * votes > others { return true }
        guard now.milliseconds(since: node.firstHeard) >= Self.patienceMilliseconds else { return nil }
        return 2 * votes == others && votes == 1 + members.count
    }
}
