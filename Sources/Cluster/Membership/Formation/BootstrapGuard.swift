import ClusterCore

/// Keeps a seeking node from bootstrapping a second cluster next to one that exists.
struct BootstrapGuard: Sendable {
    /// How long a sign of a cluster delays the bootstrap.
    private static let signMilliseconds: UInt64 = 2000

    private let wasMember: Bool
    private let heedsFormerMembers: Bool
    private let formerMembersMax: Int
    /// Nil if this node does not listen for a cluster.
    private let listensUntil: Instant?
    private var lastCall: (endpoint: Endpoint?, until: Instant)?
    private var idInUse: (endpoint: Endpoint, until: Instant)?
    /// The addresses of the former members that this node has heard from.
    private var formerMembers: [Endpoint] = []

    init(_ configuration: MembershipConfiguration, now: Instant) {
        wasMember = configuration.wasMember
        heedsFormerMembers = configuration.clusterRules.membersNeverBootstrap
        formerMembersMax = configuration.contactsMax
        let listens = !configuration.wasMember && configuration.clusterRules.listensBeforeBootstrap
        listensUntil = listens ? now.advanced(byMilliseconds: configuration.listenMilliseconds) : nil
    }

    /// Whether the node may create a new cluster log.
    var mayFound: Bool { !heedsFormerMembers || (!wasMember && formerMembers.isEmpty) }

    /// Whether calls from a cluster delay this node's bootstrap.
    var listens: Bool { listensUntil != nil }

    /// When the last delay ends.
    var deadline: Instant? { [listensUntil, lastCall?.until, idInUse?.until].compactMap(\.self).max() }

    /// Why the node must not form a cluster now.
    func delay(at now: Instant) -> MembershipSeeking.Delay? {
        if let idInUse, now < idInUse.until { return .idInUse(at: idInUse.endpoint) }
        if let lastCall, now < lastCall.until { return .clusterExists(at: lastCall.endpoint) }
        if let listensUntil, now < listensUntil { return .listening }
        return nil
    }

    func isIDInUse(at now: Instant) -> Bool { idInUse.map { now < $0.until } ?? false }

    /// A member of a running cluster has called.
    mutating func noteMember(at endpoint: Endpoint?, now: Instant) {
        guard listens else { return }
        lastCall = (endpoint ?? lastCall?.endpoint, now.advanced(byMilliseconds: Self.signMilliseconds))
    }

    /// A node that was a member before its restart has sent a hello.
    mutating func noteFormerMember(at endpoint: Endpoint, now: Instant) {
        guard heedsFormerMembers else { return }
        if !formerMembers.contains(endpoint), formerMembers.count < formerMembersMax { formerMembers.append(endpoint) }
        noteMember(at: endpoint, now: now)
    }

    /// A blank node runs at this address. A former member that was there has been reset, as clones are, and has no log
    /// to wait for.
    mutating func noteBlankNode(at endpoint: Endpoint) { formerMembers.removeAll { $0 == endpoint } }

    /// A member reports that this node's id is running at another address.
    mutating func noteIDInUse(at endpoint: Endpoint, now: Instant) {
        idInUse = (endpoint, now.advanced(byMilliseconds: Self.signMilliseconds))
    }
}
