import ClusterCore

/// The cluster version and the cluster-wide settings that this node follows. It paces proposals of others.
struct ProfileTracker: Sendable {
    /// For this long after the cluster has adopted settings or a version, members' reports may still be from before.
    static let staleReportMilliseconds: UInt64 = 10_000

    /// The version of the data directory, which is the newest that the log has named. It is below `ClusterVersion.oldest`
    /// while the node has no log, and until an old log is raised.
    private(set) var storedVersion: ClusterVersion
    /// The cluster's settings: the log's, or those of this node's start while the log records none.
    private(set) var settings: ClusterSettings
    /// When `settings` last changed.
    private(set) var adoptedAt: Instant?
    /// When this process saw an upgrade finalized.
    private var finalizedAt: Instant?
    var upgrades = UpgradeWatch()
    /// The differing own settings that were last warned about.
    private var warnedSettings: ClusterSettings?
    private var reservations = ReservationTracker()
    private var nextProposal = Instant(nanoseconds: 0)
    private let retryMilliseconds: UInt64

    init(storedVersion: ClusterVersion, settings: ClusterSettings, retryMilliseconds: UInt64) {
        self.storedVersion = storedVersion
        self.settings = settings
        self.retryMilliseconds = retryMilliseconds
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

    /// A warning that this node's settings are not the cluster's, once for each set of values.
    mutating func takeWarning(own: ClusterSettings) -> String? {
        let differing = own == settings ? nil : own
        guard differing != warnedSettings else { return nil }
        warnedSettings = differing
        guard differing != nil else { return nil }
        return
            "this node has \(own.text), but follows the cluster's \(settings.text); the cluster adopts new values "
            + "when all members have them"
    }

    /// Call it only once the settings are the log's.
    mutating func advanceReservations(_ peers: PeerTable, _ rules: ClusterRules, _ call: inout ControlCall) {
        reservations.advance(settings, peers, rules, &call)
    }

    func mayPropose(at now: Instant) -> Bool { nextProposal <= now }

    /// The next proposal waits for the retry interval.
    mutating func noteProposal(at now: Instant) { nextProposal = now.advanced(byMilliseconds: retryMilliseconds) }
}
