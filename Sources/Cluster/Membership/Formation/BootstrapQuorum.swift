import ClusterCore

/// Decides from the contacts' answers whether a seeking node may form a cluster, and with which nodes.
struct BootstrapQuorum {
    /// The name of a new group may show each machine only itself, or one other. Each would then start a cluster.
    private static let groupFoundersMin = 3

    let configuration: MembershipConfiguration
    let contacts: SeedContacts
    let view: MemberView
    let now: Instant

    /// Whether a contact has recently answered as a member of a cluster.
    var hasFoundCluster: Bool { contacts.contacts.contains { freshAnswer(of: $0)?.joined == true } }

    /// The seeds, or the remembered peers where there are no others, that would form a cluster with this node.
    var agreeing: [MemberRecord] {
        let byMemory = contacts.isAloneInList
        let listHash = contacts.listHash
        var result: [MemberRecord] = []
        for contact in contacts.contacts where contact.isFounder || (byMemory && contact.isRemembered) {
            guard !contact.isSelf, let answer = freshAnswer(of: contact), answer.seesMe, !answer.joined,
                answer.supportedVersion >= view.clusterVersion,
                byMemory || answer.seedListHash == listHash, !result.contains(where: { $0.id == answer.record.id })
            else { continue }
            result.append(answer.record)
        }
        return result
    }

    /// The other founders if this node may form a cluster now; otherwise nil.
    ///
    /// - Parameter isPatienceOver: silent contacts have had their time to answer.
    func founders(isPatienceOver: Bool) -> [MemberRecord]? {
        if hasFoundCluster { return nil }
        let size = contacts.listSize
        let others = agreeing
        if size.hasSelf, others.count + 1 >= seedsNeeded(of: size.total) || !configuration.rules.bootstrapNeedsQuorum,
            isPatienceOver || haveAllAnswered({ $0.seesMe })
        {
            return others
        }
        return isReadyToResume(isPatienceOver: isPatienceOver) ? [] : nil
    }

    /// Former members need only a majority, because they found no new cluster log.
    private func seedsNeeded(of total: Int) -> Int {
        if configuration.wasMember || !configuration.clusterRules.bootstrapNeedsAllSeeds { return total / 2 + 1 }
        return configuration.hasGroupSeed ? max(total, Self.groupFoundersMin) : total
    }

    /// Whether this former member enters the joined stage alone, and invites the nodes that answered.
    private func isReadyToResume(isPatienceOver: Bool) -> Bool {
        guard configuration.mayResume else { return false }
        // A node with the same seeds is about to see this one, and then the majority of the seeds forms together.
        let listHash = contacts.listHash
        guard isPatienceOver || haveAllAnswered({ $0.seesMe || $0.seedListHash != listHash }) else { return false }
        return configuration.hasQuorumAlone
            || contacts.contacts.contains { !$0.isSelf && freshAnswer(of: $0) != nil }
    }

    private func haveAllAnswered(_ condition: (SeedAnswer) -> Bool) -> Bool {
        contacts.unresolvedCount == 0
            && contacts.contacts.allSatisfy { $0.isSelf || $0.isSpare || freshAnswer(of: $0).map(condition) == true }
    }

    private func freshAnswer(of contact: SeedContact) -> SeedAnswer? { contact.freshAnswer(configuration, now: now) }

    /// Describes each contact and the progress towards a bootstrap, for operators.
    func status(delay: MembershipSeeking.Delay?, isStranger: (Endpoint) -> Bool) -> MembershipSeeking {
        let agreed = agreeing
        var result: [MembershipSeeking.Contact] = []
        for seed in contacts.seeds where seed.addresses?.isEmpty ?? true {
            result.append(.init(label: seed.host.description, endpoint: nil, answer: .unresolved))
        }
        for contact in contacts.contacts {
            let answer: MembershipSeeking.Answer
            if contact.isSelf {
                answer = .itself
            } else if let name = contact.foreignCluster {
                answer = .foreign(clusterName: name)
            } else if view.stage == .seeking, isStranger(contact.endpoint) {
                answer = .foreign(clusterName: configuration.clusterName)
            } else if let given = freshAnswer(of: contact) {
                let (name, agrees) = (given.record.name, agreed.contains { $0.id == given.record.id })
                answer = given.joined ? .joined(name: name) : .seeking(name: name, agrees: agrees)
            } else {
                if contact.isSpare { continue }
                answer = .silent
            }
            let seed = contacts.seeds.first { $0.addresses?.contains(contact.endpoint) == true }
            let label = seed?.host.description ?? contact.endpoint.description
            result.append(.init(label: label, endpoint: contact.endpoint, answer: answer))
        }
        let size = contacts.listSize
        let needed = size.hasSelf ? seedsNeeded(of: size.total) : 0
        return MembershipSeeking(
            contacts: result,
            needed: needed,
            agreeing: agreed.count + (size.hasSelf ? 1 : 0),
            delay: delay,
            shortGroup: needed > size.total ? contacts.seeds.first?.host.host : nil
        )
    }
}

extension MembershipConfiguration {
    /// Whether this node may form its cluster again without a majority of the seeds.
    var mayResume: Bool { wasMember && clusterRules.restartsWithoutSeeds }
}
