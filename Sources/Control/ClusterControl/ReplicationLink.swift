import CacheNode
import CacheStore
import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import SliceTable

/// What the control plane knows of the replication plane, which carries out its commands on another thread.
///
/// Shards that are behind are harmless while a lease lasts, but not across a gap: the node may have a new generation or a
/// new log by then. A lease that follows a gap is therefore withheld until the shards have confirmed all earlier commands.
struct ReplicationLink: Sendable {
    enum LeaseAction: Equatable {
        case publish
        case withhold
        /// Withhold it, and send `confirm` with this number.
        case confirm(UInt64)
    }

    private enum Gate: Equatable {
        case closed
        case waiting(UInt64)
        case open
    }

    private(set) var summary = ShardSummary()
    private var tableCount: UInt64 = 0
    private var lastNumber: UInt64 = 0
    private var gate = Gate.closed
    /// The confirmation that an earlier cluster time waits for.
    private var clockNumber: UInt64?
    private var rebalanceBytesPerSecond = 0
    private var itemRules = ItemRules()
    private var compression = CompressionMode.off
    private var isClockAhead = false
    private var confirmsRemovals = false
    private var roundTrips: [PeerNumber: UInt64] = [:]
    private var roundTripsDueAt = Instant(nanoseconds: 0)
    /// When the next generation may begin, while it waits for the leases of gateways.
    private var generationDueAt: Instant?
    /// What was last sent about each member, by its number.
    private var peers: [ReplicationCommand.Peer?] = []

    /// Whether `summary` includes every table that was sent.
    var isSummaryCurrent: Bool { summary.tables == tableCount }
    var isClockHeld: Bool { clockNumber != nil }

    mutating func note(_ summary: ShardSummary) { self.summary = summary }

    mutating func noteTableSent() { tableCount += 1 }

    /// Returns whether the rate has changed, and must be sent.
    mutating func noteRate(_ bytesPerSecond: Int) -> Bool {
        exchange(&rebalanceBytesPerSecond, with: bytesPerSecond) != bytesPerSecond
    }

    /// Returns whether the member's status has changed, and must be sent.
    mutating func note(_ peer: ReplicationCommand.Peer) -> Bool {
        let index = Int(peer.number.value)
        while peers.count <= index { peers.append(nil) }
        return exchange(&peers[index], with: peer) != peer
    }

    /// Makes every status count as changed.
    mutating func forgetPeers() { peers = [] }

    /// Returns whether the rules have changed, and must be sent.
    mutating func note(_ rules: ItemRules) -> Bool { exchange(&itemRules, with: rules) != rules }

    mutating func note(compression mode: CompressionMode) -> Bool { exchange(&compression, with: mode) != mode }

    mutating func note(confirmsRemovals isOn: Bool) -> Bool { exchange(&confirmsRemovals, with: isOn) != isOn }

    /// The same for `ClusterClock.isAhead`.
    mutating func note(isClockAhead isAhead: Bool) -> Bool { exchange(&isClockAhead, with: isAhead) != isAhead }

    /// - Parameters:
    ///   - isGranted: whether the log has a lease now.
    ///   - isPublished: whether the lease that the workers have is still valid.
    mutating func checkLease(isGranted: Bool, isPublished: Bool) -> LeaseAction {
        guard isGranted, !isPublished, gate != .open else {
            gate = .closed
            return .publish
        }
        guard gate == .closed else { return .withhold }
        lastNumber += 1
        gate = .waiting(lastNumber)
        return .confirm(lastNumber)
    }

    /// This node has been fenced. Returns whether its next generation has to wait for `takeDueGeneration`, because other nodes
    /// serve its slices as soon as they hear of that.
    mutating func defersGeneration(now: Instant) -> Bool {
        if summary.hasLocalReads { generationDueAt = now.advanced(byMilliseconds: LocalLease.settleMilliseconds) }
        return generationDueAt != nil
    }

    mutating func takeDueGeneration(now: Instant) -> Bool {
        generationDueAt ?? .distantFuture <= now && generationDueAt.take() != nil
    }

    /// Makes a lease that is being withheld wait for the commands that were sent meanwhile too.
    mutating func closeGate() { gate = .closed }

    /// Keeps the cluster time from the workers until the returned number is confirmed.
    mutating func holdClock() -> UInt64 {
        lastNumber += 1
        clockNumber = lastNumber
        return lastNumber
    }

    /// Returns whether the cluster time may now be published. Call `checkLease` next.
    mutating func noteConfirmed(_ number: UInt64) -> Bool {
        if gate == .waiting(number) { gate = .open }
        guard clockNumber == number else { return false }
        clockNumber = nil
        return true
    }

    // MARK: - Commands

    /// Sends the settings that have changed.
    mutating func sendSettings(_ cluster: borrowing ClusterState, _ call: inout ControlCall) {
        let rate = cluster.configuration.changeable.rebalanceBytesPerSecond
        if noteRate(rate) { call.send(.rebalanceRate(bytesPerSecond: rate)) }
        sendItemRules(cluster, &call)
        let confirms = cluster.hasThreeVoters && cluster.configuration.rules.sickPrimariesKeepReplicas
        if note(confirmsRemovals: confirms) { call.send(.removalsNeedConfirmation(confirms)) }
        let mode = cluster.compression
        if note(compression: mode) { call.send(.compression(mode)) }
        sendRoundTrips(cluster, &call)
    }

    /// Sends the round trips that the replicas' deadlines allow for, if they have changed. Checks twice a second.
    private mutating func sendRoundTrips(_ cluster: borrowing ClusterState, _ call: inout ControlCall) {
        guard roundTripsDueAt <= call.now.instant else { return }
        roundTripsDueAt = call.now.instant.advanced(byMilliseconds: 500)
        var distant: [PeerNumber: UInt64] = [:]
        for index in cluster.peers.others where !cluster.peers[index].isGone && !cluster.peers.isQuarantined(index) {
            let trips = cluster.membership.roundTrips(to: cluster.peers[index].nodeGeneration.node)
            distant[PeerNumber(UInt32(index))] = trips.flatMap(Self.allowedMilliseconds)
        }
        if exchange(&roundTrips, with: distant) != distant { call.send(.roundTrips(distant)) }
    }

    /// The usual round trip up to its limit, in steps of 10 ms so that it rarely changes; nil for a near member.
    static func allowedMilliseconds(_ trips: RoundTrips) -> UInt64? {
        guard trips.isSteady, let microseconds = trips.microseconds, microseconds >= 10_000 else { return nil }
        return min(microseconds / 10_000 * 10, ReplicationConfiguration.roundTripMillisecondsMax)
    }

    /// Sends what decides how items are stored, if it has changed.
    mutating func sendItemRules(_ cluster: borrowing ClusterState, _ call: inout ControlCall) {
        let rules = cluster.itemRules
        if note(rules) { call.send(.itemRules(rules)) }
    }

    mutating func sendClockLead(_ cluster: borrowing ClusterState, _ call: inout ControlCall) {
        if note(isClockAhead: cluster.clock.isAhead) { call.send(.clockAhead(cluster.clock.isAhead)) }
    }

    /// - Parameter slices: those that have changed, in order; nil for all.
    mutating func sendTable(slices: [Int]?, _ cluster: borrowing ClusterState, _ call: inout ControlCall) {
        // Until a return from another branch has ended this generation, the table may name it as a primary. The shards have
        // discarded their items, and would resync the replicas to nothing. They get the table with the next generation.
        if cluster.log.arrival?.emptied != nil, cluster.log.table.slot(of: cluster.peers.own.nodeGeneration) != nil {
            return
        }
        call.send(.table(cluster.log.table, slices: slices, logNumber: cluster.localLog.runningNumber))
        noteTableSent()
    }

    mutating func sendStatuses(_ cluster: borrowing ClusterState, _ call: inout ControlCall) {
        for index in cluster.peers.others { sendStatus(of: index, cluster, &call) }
    }

    /// Sends a member's status unless the shards have it.
    mutating func sendStatus(of index: Int, _ cluster: borrowing ClusterState, _ call: inout ControlCall) {
        guard index > 1, !cluster.peers[index].isGone, cluster.peers[index].record != nil else { return }
        let nodeGeneration = cluster.peers[index].nodeGeneration
        let status = ReplicationCommand.Peer(
            number: PeerNumber(UInt32(index)),
            nodeGeneration: nodeGeneration,
            slot: cluster.log.table.slot(of: nodeGeneration),
            isReachable: cluster.peers.isReachable(index) && cluster.peers[index].downSince == nil,
            isStopping: cluster.peers[index].isStopping,
            readsReplicas: cluster.peers[index].report.readsReplicas,
            isQuarantined: cluster.peers.isQuarantined(index)
        )
        if note(status) { call.send(.peer(status)) }
    }

    /// Passes a change of the cluster time on. After `.voidLease`, the caller cuts the lease short.
    mutating func follow(_ action: ClusterClock.Action, _ setting: ClockSetting, _ call: inout ControlCall) {
        switch action {
        case .none: break
        case .publish: if !isClockHeld { call.effects.append(.adjustClock(setting)) }
        case .voidLease:
            // Workers must have the setting before the lease is cut short, or they close their connections. They use no
            // read permit until the next lease, which waits for this command.
            call.send(.voidReadPermits(at: call.now.instant))
            call.effects.append(.adjustClock(setting))
        case .steppedBack(let milliseconds):
            // Expired items would return and the others would outlive their time to live. Workers keep the old time until
            // these are gone.
            call.send(.moveFlushDeadlines(backByMilliseconds: milliseconds))
            call.send(.discardItems(expiringFrom: 1))
            call.send(.confirm(holdClock()))
        }
    }

    /// Makes the shards discard everything, because this node leaves a forked log.
    ///
    /// - Parameter writtenAfter: the log index after which they first list the slices that they have written.
    func discardAll(writtenAfter: UInt64?, logNumber: Int, _ call: inout ControlCall) {
        // This comes first, so that nothing is written after the list is made.
        call.send(.forgetSlices)
        if let writtenAfter {
            call.send(.ask(.written(after: writtenAfter, weighedAgainst: nil), logNumber: logNumber))
        }
        call.send(.forgetWrites)
    }
}
