import ClusterCore

/// The cluster version and the cluster-wide settings that this node follows.
struct ProfileTracker: Sendable {
    /// For this long after the cluster has adopted settings or a version, members' reports may still be from before.
    static let staleReportMilliseconds: UInt64 = 10_000

    /// The version of the data directory, which is the newest that the log has named. It is below `ClusterVersion.oldest`
    /// while the node has no log, and until an old log is raised.
    private(set) var storedVersion: ClusterVersion
    /// The cluster's settings: the log's, or those of this node's start while the log records none.
    private(set) var settings: ClusterSettings {
        didSet { digest = CommonSettings.digest(of: settings.text) }
    }
    /// The digest of `settings`, which each report carries.
    private(set) var digest: UInt16
    /// When `settings` last changed.
    private(set) var adoptedAt: Instant?
    /// When this process saw an upgrade finalized.
    private var finalizedAt: Instant?
    private var reservations = ReservationTracker()

    init(storedVersion: ClusterVersion, settings: ClusterSettings) {
        self.storedVersion = storedVersion
        self.settings = settings
        digest = CommonSettings.digest(of: settings.text)
    }

    /// The version whose formats this node uses.
    var version: ClusterVersion { max(storedVersion, .oldest) }

    mutating func setVersion(_ version: ClusterVersion, now: Instant) {
        if storedVersion >= .oldest, version > storedVersion { finalizedAt = now }
        storedVersion = version
    }

    /// Assumes that the cluster has the version's default size of CAS uniques, so that `adopt` reports no change for that.
    mutating func expectDefaultUniques() { if version >= .sixth { settings.hasShortUniques = true } }

    /// The rules without the members' limits.
    var itemRules: ItemRules {
        ItemRules(hasShortUniques: settings.hasShortUniques, derivesShortUniques: version >= .sixth)
    }

    /// Whether these settings differ from the cluster's only in the default that a recent finalization has changed. A member
    /// reports the new default only once it has learned of the new version.
    func lagsBehindFinalization(_ reported: ClusterSettings, now: Instant) -> Bool {
        guard let finalizedAt, now.milliseconds(since: finalizedAt) < Self.staleReportMilliseconds else { return false }
        var updated = reported
        updated.hasShortUniques = true
        return reported != settings && updated == settings
    }

    /// Returns whether the settings have changed.
    mutating func adopt(_ settings: ClusterSettings, now: Instant) -> Bool {
        guard settings != self.settings else { return false }
        (self.settings, adoptedAt) = (settings, now)
        return true
    }

    /// Call it only once the settings are the log's.
    mutating func advanceReservations(
        _ applications: ApplicationList,
        _ peers: PeerTable,
        _ rules: ClusterRules,
        _ call: inout ControlCall
    ) {
        reservations.advance(settings, applications, peers, rules, &call)
    }
}
