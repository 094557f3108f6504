import ClusterCore
import ClusterLog
import Membership

/// Logs events, and keeps the journal and the counters that operators read.
struct EventRecorder: Sendable {
    private(set) var journal: MembershipJournal
    private(set) var outcomes = ControlPlane.Outcomes()
    /// `noteHealth` renews it at the interval of the reports.
    private(set) var forecast: RereplicationForecast?
    /// The impairments whose start the journal has, but not their end.
    private var notedImpairments: [Impairment] = []
    private var nextSeekingNote: Instant
    private var isStopped = false

    init(entriesMax: Int, now: Instant) {
        journal = MembershipJournal(entriesMax: entriesMax)
        nextSeekingNote = now.advanced(byMilliseconds: 1000)
    }

    /// Logs an event, and counts it in `outcomes`.
    mutating func count(_ event: ControlEvent, _ call: inout ControlCall) {
        switch event {
        case .lifeEnded: outcomes.generationsEnded += 1
        case .separated: outcomes.separations += 1
        case .recovered: outcomes.recoveries += 1
        case .forkDetected: outcomes.forksDetected += 1
        case .leaseLost: outcomes.leasesLost += 1
        case .stalled: outcomes.stalls += 1
        default: preconditionFailure("\(event) has no counter")
        }
        call.effects.append(.log(event))
    }

    /// Keeps an event for operators, and logs it.
    mutating func note(_ event: MembershipEvent, _ cluster: borrowing ClusterState, _ call: inout ControlCall) {
        journal.append(event, unixMilliseconds: cluster.clock.wall.unixMilliseconds)
        call.effects.append(.log(.membership(event)))
    }

    /// Keeps an event of gossip. A member that is down after it has announced its stop has stopped, and not failed.
    mutating func note(gossip event: MembershipEvent, _ cluster: borrowing ClusterState, _ call: inout ControlCall) {
        if case .down(let id, let name) = event,
            cluster.peers.contains(where: { $0.nodeGeneration.node == id && $0.isStopping && !$0.isGone })
        {
            return note(.stopped(name: name), cluster, &call)
        }
        note(event, cluster, &call)
    }

    mutating func note(_ events: [MembershipEvent], _ cluster: borrowing ClusterState, _ call: inout ControlCall) {
        for event in events { note(event, cluster, &call) }
    }

    /// Logs why this node leaves its log for another.
    mutating func note(_ logSwitch: LogSwitch, _ cluster: borrowing ClusterState, _ call: inout ControlCall) {
        switch logSwitch.cause {
        case .split: call.effects.append(.log(.rejoins))
        case .otherCluster: call.effects.append(.log(.joinsOlderCluster))
        case .fork: count(.forkDetected(name: cluster.name(of: logSwitch.contact)), &call)
        }
    }

    /// Ends the process by that effect, unless an earlier one does.
    mutating func stop(with effect: ControlEffect, _ call: inout ControlCall) {
        if !exchange(&isStopped, with: true) { call.effects.append(effect) }
    }

    /// Records the impairments that have begun or ended, and the outcome of the last forecast.
    mutating func noteHealth(_ present: [Impairment], _ cluster: borrowing ClusterState, _ call: inout ControlCall) {
        for event in Impairment.events(from: notedImpairments, to: present) { note(event, cluster, &call) }
        notedImpairments = present
        if let event = forecast?.event(cluster.ring, cluster.peers) { note(event, cluster, &call) }
        forecast = RereplicationForecast(cluster.ring, cluster.peers, replicas: cluster.replicas)
    }

    /// Logs periodically that this node waits for its seeds.
    mutating func noteSeeking(_ cluster: borrowing ClusterState, _ call: inout ControlCall) {
        guard nextSeekingNote <= call.now.instant, case .seeking(let seeking) = cluster.membership.phase else { return }
        nextSeekingNote = call.now.instant.advanced(byMilliseconds: 10_000)
        call.effects.append(.log(.seeking(seeking.text)))
    }
}

extension ControlPlane {
    /// Counts since the start.
    package struct Outcomes: Sendable {
        /// How often this node was fenced although its process lived.
        package var generationsEnded: UInt64 = 0
        /// How often it went on without a majority.
        package var separations: UInt64 = 0
        /// How often it continued the cluster empty, and how often it discarded a forked log.
        package var recoveries: UInt64 = 0
        package var forksDetected: UInt64 = 0
        package var ringChanges: UInt64 = 0
        /// Changes of the ring's members that were coalesced with a later one.
        package var ringChangesCoalesced: UInt64 = 0
        package var leasesLost: UInt64 = 0
        package var stalls: UInt64 = 0
    }
}
