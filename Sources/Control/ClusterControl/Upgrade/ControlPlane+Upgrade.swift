import CacheNode
import CacheStore
package import ClusterCore
import ClusterLog
import Membership
package import PeerProtocol
import Raft
import SliceTable

// The cluster version and the cluster-wide settings: how a node follows them, and when it proposes others.

extension ControlPlane {
    // MARK: - Following

    /// The version whose formats this node uses. It is never below `ClusterVersion.oldest`, even if the log's is.
    package var clusterVersion: ClusterVersion { profiles.version }
    package var clusterSettings: ClusterSettings { profiles.settings }
    package var replicas: Int { Int(profiles.settings.replicas) }
    package var partition: PartitionPolicy { profiles.settings.partition }

    /// What this node is configured with, which may differ from `clusterSettings`.
    var ownSettings: ClusterSettings { configuration.ownSettings(at: clusterVersion) }

    var compression: CompressionMode {
        configuration.changeable.compression.mode(replicas: replicas, hasPeer: peers.hasStoringPeer)
    }

    var itemRules: ItemRules {
        var rules = profiles.itemRules
        for index in peers.others where !peers[index].isGone && peers[index].report.itemBytesMax > 0 {
            rules.valueBytesMax = min(rules.valueBytesMax, Int(peers[index].report.itemBytesMax))
        }
        return rules
    }

    /// The members whose own settings differ from the cluster's, by name.
    package var settingsDifferences: [(name: String, settings: ClusterSettings)] {
        presentMembers.compactMap { index, record in
            guard let own = reportedSettings(index), own != profiles.settings else { return nil }
            return (record.name, own)
        }.sorted { $0.name < $1.name }
    }

    /// The settings that all members have, from then until all follow them and have begun to move slices; otherwise nil.
    func settingsBeingAdopted(now: Instant) -> ClusterSettings? {
        let (own, members) = (ownSettings, presentMembers)
        guard log.table.profile != nil, areAgreed(own) else { return nil }
        if own != profiles.settings { return own }
        guard let adoptedAt = profiles.adoptedAt,
            now.milliseconds(since: adoptedAt) < ProfileTracker.staleReportMilliseconds
        else {
            return nil
        }
        let (reports, digest) = (members.map { peers[$0.index].report }, CommonSettings.digest(of: own.text))
        let isFollowed = reports.allSatisfy { $0.diagnostics.map { $0.followedDigest == digest } ?? true }
        let stored = reports.reduce(0) { $0 + Int($1.storedSlices) }
        return isFollowed && stored == Slice.count * min(replicas + 1, ring.members.count) ? nil : own
    }

    private func reportedSettings(_ index: Int) -> ClusterSettings? {
        index == PeerTable.ownIndex ? ownSettings : peers[index].report.settings
    }

    /// Whether all members are up and have these settings.
    private func areAgreed(_ settings: ClusterSettings) -> Bool {
        presentMembers.allSatisfy { $0.record.isLiving && reportedSettings($0.index) == settings }
    }

    /// Adopts the log's version and settings. It runs before the log's writes go to the shell, so that the data directory
    /// is closed to older programs before it holds anything that they cannot read.
    mutating func followProfile(_ profile: ClusterProfile?, _ call: inout ControlCall) {
        guard let profile else { return }
        if profile.version > profiles.storedVersion {
            setVersion(profile.version, &call)
            if recovery.memory.members != nil { call.effects.append(.log(.finalized(profile.version))) }
        }
        guard profiles.adopt(profile.settings, now: call.now.instant) else { return }
        sendItemRules(&call)
        call.effects.append(.log(.settingsChanged(profile.settings)))
        localLog.log.mayBranch = !isSafe
        publisher.invalidate()
        tickSoon(call.now.instant)
    }

    mutating func setVersion(_ version: ClusterVersion, _ call: inout ControlCall) {
        profiles.setVersion(version, now: call.now.instant)
        if configuration.changeable.hasShortUniques == nil { profiles.expectDefaultUniques() }
        call.effects.append(.storeVersion(version))
        localLog.log.mayBranch = !isSafe
        sendItemRules(&call)
        publisher.invalidate(dueAt: call.now.instant)
    }

    /// The number of the member that opened a connection; `.none` if the connection is to be closed.
    package mutating func admit(_ hello: Hello, _ call: inout ControlCall) -> PeerNumber {
        guard let number = peers.number(of: hello.nodeGeneration), !peers[number].isGone, peers[number].record != nil
        else {
            if hello.lane == .control, case .seeking = membership.phase {
                withMembership(&call) { $0.noteMemberCall(from: hello.origin, now: $1, effects: &$2) }
            } else if hello.lane == .control, let origin = hello.origin, let addressee = hello.addressee,
                addressee != log.id
            {
                withMembership(&call) { $0.noteMisdirectedCall(by: hello.node, from: origin, now: $1, effects: &$2) }
            }
            return .none
        }
        guard number != Self.own else { return .none }
        peers.noteSupported(hello.supportedVersion, by: number)
        return hello.supportedVersion >= clusterVersion ? number : .none
    }

    /// The newest cluster version of a member's program; nil if the member has not connected.
    func supportedVersion(_ index: Int) -> ClusterVersion? {
        index == PeerTable.ownIndex ? configuration.newestVersion : peers[index].supported
    }

    // MARK: - Proposing

    package func upgradeView(now: Instant) -> UpgradeView {
        var view = UpgradeView()
        view.version = committedVersion
        view.supported = configuration.newestVersion
        view.members = upgradeMembers
        view.isHeld = recovery.memory.hold.holds(view.version)
        guard view.isPending else { return view }
        view.blockers = upgradeBlockers(now)
        let delay = configuration.changeable.finalizeDelayMilliseconds
        if view.blockers.isEmpty, !view.isHeld {
            view.remainingMilliseconds = profiles.upgrades.remainingMilliseconds(of: delay, now: now) ?? delay
        }
        return view
    }

    /// `clusterVersion` rises as soon as the entry is stored, this only when it is committed.
    private var committedVersion: ClusterVersion {
        leaseUntil.nanoseconds == 0 ? profiles.storedVersion : log.table.version
    }

    /// The members, sorted by name. A voter that has been absent since this node started is a member too.
    private var upgradeMembers: [UpgradeView.Member] {
        let present = presentMembers.map { index, record in
            UpgradeView.Member(
                name: record.name,
                supported: supportedVersion(index),
                isUp: record.isLiving && record.lifecycle != .joining && !peers[index].isStopping
            )
        }
        let absent = (recovery.memory.members ?? []).filter { $0.id.map { membership.record(of: $0) == nil } ?? false }
        return (present + absent.map { .init(name: $0.label, supported: nil, isUp: false) }).sorted {
            $0.name < $1.name
        }
    }

    private func upgradeBlockers(_ now: Instant) -> [String] {
        guard leaseUntil.nanoseconds > 0, membership.isJoined else { return ["this node is not up"] }
        guard configuration.rules.finalizeAwaitsMembers else { return [] }
        return UpgradeWatch.blockers(of: upgradeMembers, target: configuration.newestVersion)
    }

    package mutating func upgrade(_ order: UpgradeOrder, _ call: inout ControlCall) -> OrderOutcome {
        let view = upgradeView(now: call.now.instant)
        switch order {
        case .finalize:
            guard view.isPending else { return .accepted }
            guard view.blockers.isEmpty else {
                return .refused(.upgradeBlocked(target: view.supported, blockers: view.blockers))
            }
            guard leaseUntil > call.now.instant else { return .refused(.upgradeWithoutQuorum) }
            profiles.upgrades.request(now: call.now.instant)
            advanceProfile(&call)
        case .hold, .resume:
            profiles.upgrades.cancelRequest()
            adopt(
                UpgradeHold(
                    serial: recovery.memory.hold.serial &+ 1,
                    version: order == .hold ? view.version.number : 0
                ),
                &call
            )
            tellNews(&call.turn)
        }
        return .accepted
    }

    mutating func adopt(_ hold: UpgradeHold, _ call: inout ControlCall) {
        if recovery.adopt(hold) { call.effects.append(.keep(recovery.memory)) }
    }

    /// Warns about settings that differ, and proposes a new version or new settings when they are due.
    mutating func advanceProfile(_ call: inout ControlCall) {
        let now = call.now.instant
        if membership.ownRecord.protocolVersion != clusterVersion.peerProtocol {
            withMembership(&call) { [clusterVersion] in $0.setClusterVersion(clusterVersion, now: $1, effects: &$2) }
        }
        let version = log.table.version
        guard version >= .oldest else { return raiseOldLog(&call) }
        if version < configuration.newestVersion {
            profiles.upgrades.note(isBlocked: !upgradeBlockers(now).isEmpty, now: now)
        }
        guard leaseUntil > now, let id = log.table.clusterID else { return }
        let own = ownSettings
        warnAboutSettings(own, &call)
        guard profiles.mayPropose(at: now) else { return }
        let profile: ClusterProfile
        if isFinalizationDue(from: version, now: now) {
            let newest = configuration.newestVersion
            let settings = profiles.settings.raised(
                from: version,
                to: newest,
                by: configuration.ownSettings(at: newest)
            )
            profile = ClusterProfile(version: newest, id: id, settings: settings)
        } else if areAgreedAndNew(own) {
            // At the log's version: a pending upgrade does not hold back a change of settings.
            profile = ClusterProfile(version: version, id: id, settings: own)
        } else {
            return
        }
        profiles.noteProposal(at: now)
        withLog(&call) { log, now, effects in log.propose([.configure(profile)], now: now, effects: &effects) }
    }

    private mutating func warnAboutSettings(_ own: ClusterSettings, _ call: inout ControlCall) {
        // After an old log is raised, cache-aside comes on by itself.
        if own != profiles.settings, own.withoutCacheAside == profiles.settings, areAgreed(own) { return }
        if profiles.lagsBehindFinalization(own, now: call.now.instant) { return }
        if let text = profiles.takeWarning(own: own) { call.effects.append(.log(.settingsDiffer(text))) }
    }

    private func isFinalizationDue(from version: ClusterVersion, now: Instant) -> Bool {
        guard version < configuration.newestVersion else { return false }
        return profiles.upgrades.isDue(
            isLeader: log.raft.isLeader,
            isHeld: recovery.memory.hold.holds(version),
            delayMilliseconds: configuration.changeable.finalizeDelayMilliseconds,
            now: now
        )
    }

    /// Whether this node leads, all members are up and have these settings, and the log records others.
    private func areAgreedAndNew(_ settings: ClusterSettings) -> Bool {
        guard log.raft.isLeader, let recorded = log.table.profile, recorded.settings != settings else { return false }
        return areAgreed(settings)
    }
}
