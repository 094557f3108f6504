import CacheNode
package import ClusterCore
import ClusterLog
import Membership
package import PeerProtocol
import Raft
import SliceTable

// The cluster version and the cluster-wide settings: how a node follows them, and when it proposes others.

extension ControlPlane {
    // MARK: - Following

    package var replicas: Int { Int(settings.replicas) }
    package var partition: PartitionPolicy { settings.partition }

    /// What this node is configured with, which may differ from the cluster's settings.
    var ownSettings: ClusterSettings {
        ClusterSettings(
            replicas: configuration.changeable.replicas ?? configuration.replication.replicas,
            partition: configuration.changeable.partition ?? configuration.replication.partition
        )
    }

    /// The members whose own settings differ from the cluster's, by name.
    package var settingsDifferences: [(name: String, replicas: Int, partition: PartitionPolicy)] {
        presentMembers.compactMap { index, record in
            guard let own = reportedSettings(index), own != settings else { return nil }
            return (record.name, Int(own.replicas), own.partition)
        }.sorted { $0.name < $1.name }
    }

    private func reportedSettings(_ index: Int) -> ClusterSettings? {
        index == Int(Self.own.value) ? ownSettings : peers[index].report.settings
    }

    /// Adopts the log's version and settings. It runs before the log's writes go to the shell, so that the data directory
    /// is closed to older programs before it holds anything that they cannot read.
    mutating func followProfile(_ profile: ClusterProfile?, _ call: inout ControlCall) {
        guard let profile else { return }
        if profile.version > clusterVersion {
            setVersion(profile.version, &call)
            if memory.members != nil { call.effects.append(.log(.finalized(profile.version))) }
        }
        guard profile.settings != settings else { return }
        settings = profile.settings
        call.effects.append(.log(.settingsChanged(replicas: replicas, partition: partition)))
        log.mayBranch = !isSafe
        isTopologyDirty = true
        hasten(call.now.instant)
    }

    mutating func setVersion(_ version: ClusterVersion, _ call: inout ControlCall) {
        clusterVersion = version
        call.effects.append(.storeVersion(version))
        isTopologyDirty = true
        publishAt = call.now.instant
    }

    /// The number of the member that opened a connection; `.none` if the connection is to be closed.
    package mutating func admit(_ hello: Hello, _ call: inout ControlCall) -> PeerNumber {
        guard let number = numbers[hello.life], !peers[Int(number.value)].isGone, peers[Int(number.value)].record != nil
        else {
            if hello.lane == .control, case .seeking = membership.phase {
                withMembership(&call) { $0.noteMemberCall(from: hello.origin, now: $1, effects: &$2) }
            }
            return .none
        }
        guard number != Self.own else { return .none }
        peers[Int(number.value)].supported = hello.supportedVersion
        return hello.supportedVersion >= clusterVersion ? number : .none
    }

    /// The newest cluster version of a member's program; nil if the member has not connected.
    func supportedVersion(_ index: Int) -> ClusterVersion? {
        index == Int(Self.own.value) ? configuration.newestVersion : peers[index].supported
    }

    // MARK: - Proposing

    package func upgradeView(now: Instant) -> UpgradeView {
        var view = UpgradeView()
        view.version = committedVersion
        view.supported = configuration.newestVersion
        view.members = upgradeMembers
        view.isHeld = memory.hold.holds(view.version)
        guard view.isPending else { return view }
        view.blockers = upgradeBlockers(now)
        let delay = configuration.changeable.finalizeDelayMilliseconds
        if view.blockers.isEmpty, !view.isHeld {
            view.remainingMilliseconds = upgrades.remainingMilliseconds(of: delay, now: now) ?? delay
        }
        return view
    }

    /// `clusterVersion` rises as soon as the entry is stored, this only when it is committed.
    private var committedVersion: ClusterVersion {
        leaseUntil.nanoseconds == 0 ? clusterVersion : log.table.profile?.version ?? .first
    }

    /// By name. A voter that has been absent since this node started is a member too.
    private var upgradeMembers: [UpgradeView.Member] {
        let present = presentMembers.map { index, record in
            UpgradeView.Member(
                name: record.name,
                supported: supportedVersion(index),
                isUp: record.isLiving && record.lifecycle != .joining && !peers[index].isStopping
            )
        }
        let absent = (memory.members ?? []).filter { $0.id.map { membership.record(of: $0) == nil } ?? false }
        return (present + absent.map { .init(name: $0.label, supported: nil, isUp: false) }).sorted {
            $0.name < $1.name
        }
    }

    private func upgradeBlockers(_ now: Instant) -> [String] {
        guard leaseUntil.nanoseconds > 0, case .joined = membership.phase else { return ["this node is not up"] }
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
            upgrades.request(now: call.now.instant)
            advanceProfile(&call)
        case .hold, .resume:
            upgrades.cancelRequest()
            adopt(
                UpgradeHold(serial: memory.hold.serial &+ 1, version: order == .hold ? view.version.number : 0),
                &call
            )
            tellNews(&call.turn)
        }
        return .accepted
    }

    mutating func adopt(_ hold: UpgradeHold, _ call: inout ControlCall) {
        guard hold > memory.hold else { return }
        memory.hold = hold
        call.effects.append(.keep(memory))
    }

    /// Warns about settings that differ, and proposes a new version or new settings when they are due.
    mutating func advanceProfile(_ call: inout ControlCall) {
        let now = call.now.instant
        if membership.ownRecord.protocolVersion != clusterVersion.peerProtocol {
            withMembership(&call) { [clusterVersion] in $0.setClusterVersion(clusterVersion, now: $1, effects: &$2) }
        }
        let version = log.table.profile?.version ?? .first
        if version < configuration.newestVersion { upgrades.note(isBlocked: !upgradeBlockers(now).isEmpty, now: now) }
        guard leaseUntil > now, let id = log.table.clusterID else { return }
        warnOfSettings(&call)
        guard nextProfileProposal <= now else { return }
        var profile = ClusterProfile(version: configuration.newestVersion, id: id, settings: settings)
        if version < configuration.newestVersion {
            let isDue = upgrades.isDue(
                isLeader: log.raft.isLeader,
                isHeld: memory.hold.holds(version),
                delayMilliseconds: configuration.changeable.finalizeDelayMilliseconds,
                now: now
            )
            guard isDue else { return }
        } else {
            let own = ownSettings
            guard log.raft.isLeader, let recorded = log.table.profile, recorded.settings != own,
                presentMembers.allSatisfy({ $0.record.isLiving && reportedSettings($0.index) == own })
            else { return }
            profile.settings = own
        }
        nextProfileProposal = now.advanced(byMilliseconds: configuration.log.retryMilliseconds)
        withLog(&call) { log, now, effects in log.propose([.configure(profile)], now: now, effects: &effects) }
    }

    private mutating func warnOfSettings(_ call: inout ControlCall) {
        let own = ownSettings
        let differing = own == settings ? nil : own
        guard differing != warnedSettings else { return }
        warnedSettings = differing
        guard differing != nil else { return }
        let condition = clusterVersion == .first ? "after 'henge upgrade finalize', " : ""
        let text =
            "this node has replicas=\(own.replicas) partition=\(own.partition.rawValue), but follows the cluster's "
            + "replicas=\(replicas) partition=\(partition.rawValue); the cluster adopts new values \(condition)"
            + "when all members have them"
        call.effects.append(.log(.settingsDiffer(text)))
    }
}
