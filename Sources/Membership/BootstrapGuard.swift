import ClusterCore

/// Keeps a seeking node from bootstrapping a second cluster next to one that exists.
struct BootstrapGuard: Sendable {
    /// How long a sign of a cluster delays the bootstrap.
    static let signMilliseconds: UInt64 = 2000

    private let wasMember: Bool
    private let ablations: ClusterAblations
    private let listensUntil: Instant
    private var lastSign: (endpoint: Endpoint?, until: Instant)?
    private var hasHeardFormerMember = false

    init(_ configuration: MembershipConfiguration, now: Instant) {
        wasMember = configuration.wasMember
        ablations = configuration.clusterAblations
        listensUntil = now.advanced(byMilliseconds: configuration.listenMilliseconds)
    }

    /// Whether the node may create a new cluster log.
    var mayFound: Bool { ablations.contains(.membersNeverBootstrap) || !(wasMember || hasHeardFormerMember) }

    private var isActive: Bool { !wasMember && !ablations.contains(.listenBeforeBootstrap) }

    /// When the present delay ends; nil if this node never waits.
    var deadline: Instant? { isActive ? max(listensUntil, lastSign?.until ?? listensUntil) : nil }

    /// Why the node must not form a cluster now.
    func delay(at now: Instant) -> MembershipSeeking.Delay? {
        guard isActive else { return nil }
        if let lastSign, now < lastSign.until { return .clusterExists(at: lastSign.endpoint) }
        return now < listensUntil ? .listening : nil
    }

    /// A member of a running cluster has called.
    mutating func noteMember(at endpoint: Endpoint?, now: Instant) {
        lastSign = (endpoint ?? lastSign?.endpoint, now.advanced(byMilliseconds: Self.signMilliseconds))
    }

    /// A node that was a member before its restart has sent a hello.
    mutating func noteFormerMember(at endpoint: Endpoint, now: Instant) {
        guard !ablations.contains(.membersNeverBootstrap) else { return }
        hasHeardFormerMember = true
        noteMember(at: endpoint, now: now)
    }
}
