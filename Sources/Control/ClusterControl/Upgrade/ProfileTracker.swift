import ClusterCore

/// The cluster version and the cluster-wide settings that this node follows. It paces proposals of others.
struct ProfileTracker: Sendable {
    /// For this long after the cluster has adopted settings or a version, members' reports may still be from before.
    static let staleReportMilliseconds: UInt64 = 10_000

    /// The version of the data directory, which is the newest that the log has named.
    private(set) var version: ClusterVersion
    /// The cluster's settings: the log's, or at cluster version 1 those of this node's start.
    private(set) var settings: ClusterSettings
    /// When `settings` last changed.
    private(set) var adoptedAt: Instant?
    /// When `version` last rose in this process, and what it was before.
    private(set) var lastRaise: (from: ClusterVersion, at: Instant)?
    var upgrades = UpgradeWatch()
    /// The differing own settings that were last warned about.
    private var warnedSettings: ClusterSettings?
    private var isCacheAsideAwaitingUpgrade = false
    private var reservations = ReservationTracker()
    private var nextProposal = Instant(nanoseconds: 0)
    private let retryMilliseconds: UInt64

    init(version: ClusterVersion, settings: ClusterSettings, retryMilliseconds: UInt64) {
        self.version = version
        self.settings = settings
        self.retryMilliseconds = retryMilliseconds
    }

    mutating func setVersion(_ version: ClusterVersion, now: Instant) {
        if version > self.version { lastRaise = (self.version, now) }
        self.version = version
    }

    /// Assumes that the cluster has the version's default size of CAS uniques, so that `adopt` reports no change for that.
    mutating func expectDefaultUniques() { if version >= .sixth { settings.hasShortUniques = true } }

    /// The rules without the members' limits.
    var itemRules: ItemRules {
        ItemRules(hasShortUniques: settings.hasShortUniques, derivesShortUniques: version >= .sixth)
    }

    /// Whether these settings differ from the cluster's only in what the finalization of a moment ago has allowed. Members
    /// report that part only once they have learned of the new version.
    func isJustUnlocked(_ reported: ClusterSettings, now: Instant) -> Bool {
        guard let raise = lastRaise, raise.from >= .third,
            now.milliseconds(since: raise.at) < Self.staleReportMilliseconds
        else { return false }
        var before = reported.limited(to: raise.from)
        if raise.from < .sixth, version >= .sixth, settings.hasShortUniques { before.hasShortUniques = true }
        return reported != settings && before == settings.limited(to: raise.from)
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
        let condition = version == .first ? "after 'henge upgrade finalize', " : ""
        return
            "this node has \(own.text), but follows the cluster's \(settings.text); the cluster adopts new values "
            + "\(condition)when all members have them"
    }

    /// Warnings about the settings of this node that need a newer cluster version.
    func upgradeWarnings(for configured: ClusterSettings) -> [String] {
        var warnings: [String] = []
        if case let needed = configured.cacheAside.limited(to: .fourth).requiredVersion, version < needed {
            let subject =
                needed < .fourth || version < .third
                ? "cache-aside is configured but off, because it needs"
                : "cache-aside.hold-off, cache-aside.observe and the prefixes that cache-aside.except narrows are off, "
                    + "because they need"
            warnings.append("\(subject) cluster version \(needed)")
        }
        if version < .fifth, configured.sessions != .standard || configured.afterOutage == .flush {
            warnings.append(
                "sessions.prefixes and cluster.after-outage have no effect yet, because they need cluster version 5"
            )
        }
        if version < .fifth, configured.cacheAside.requiredVersion >= .fifth {
            warnings.append("cache-aside.no-wait keeps its default, because a change needs cluster version 5")
        }
        if version < .fifth, !configured.reservations.isEmpty {
            warnings.append("store.reserve has no effect yet, because it needs cluster version 5")
        }
        return warnings.map { $0 + ": upgrade all nodes and gateways, then run 'henge upgrade finalize'" }
    }

    /// Returns whether the wait has just begun.
    mutating func noteCacheAside(isAwaitingUpgrade: Bool) -> Bool {
        !exchange(&isCacheAsideAwaitingUpgrade, with: isAwaitingUpgrade) && isAwaitingUpgrade
    }

    /// Call it only once the settings are the log's.
    mutating func advanceReservations(_ peers: PeerTable, _ rules: ClusterRules, _ call: inout ControlCall) {
        reservations.advance(settings, peers, rules, &call)
    }

    func mayPropose(at now: Instant) -> Bool { nextProposal <= now }

    /// The next proposal waits for the retry interval.
    mutating func noteProposal(at now: Instant) { nextProposal = now.advanced(byMilliseconds: retryMilliseconds) }
}
