import CacheNode
import CacheStore
import ClusterCore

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
}
