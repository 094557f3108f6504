import ClusterCore

/// Checks the id, name and address of a hello's sender against the member list. A check that fails sends the reply.
struct Admission {
    let received: ReceivedHello
    let rules: ClusterRules

    private var record: MemberRecord { received.hello.record }

    /// The members that had the address from which a new node sends.
    func replacedMembers(view: MemberView) -> [NodeID] {
        guard rules.allowsAddressReuse else { return [] }
        if let known = view[record.id], !known.isTombstone || known.generation >= record.generation { return [] }
        return view.table.indices { $0.record.cluster == received.endpoint && !$0.record.isTombstone }.map {
            view[$0].id
        }
    }

    /// Refuses a generation that is a tombstone, and returns false.
    func checkGeneration(view: MemberView, output: inout MembershipOutput) -> Bool {
        guard let known = view[record.id], known.isTombstone, known.generation >= record.generation else { return true }
        received.refuse(.forgotten, detail: "", holder: view.own.id, output: &output)
        return false
    }

    /// The living member that has the sender's id at another address. The sender must wait for it; see `IdentityClaim`.
    func rival(view: MemberView) -> Peer? {
        guard rules.runningNodeWins, let known = view.table[record.id], known.record.isLiving,
            known.record.generation < record.generation, known.record.cluster != record.cluster
        else { return nil }
        return known
    }

    /// Refuses a new node whose name a member uses, and returns nil. Otherwise it returns the members to forget: those with
    /// that name that are `down`, or whose address the new node has taken.
    func checkName(view: MemberView, output: inout MembershipOutput) -> [NodeID]? {
        let (name, id, endpoint) = (record.name, record.id, received.endpoint)
        let namesakes = view.table.indices { $0.record.name == name && $0.record.id != id && !$0.record.isTombstone }
            .map { view[$0] }
        let holder = name == view.own.name ? view.own : namesakes.first { $0.isLiving && $0.cluster != endpoint }
        guard let holder else { return namesakes.map(\.id) }
        output.log(.rejectedName(name, at: endpoint))
        received.refuse(.nameTaken, detail: holder.cluster.description, holder: holder.id, output: &output)
        return nil
    }
}
