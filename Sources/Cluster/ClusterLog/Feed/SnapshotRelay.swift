import ClusterCore
import Raft

/// Spreads the work of sending the table to many new nodes: a node serves a few at a time, and refers further ones to those
/// that it has served.
struct SnapshotRelay: Sendable {
    static let receiversMax = 4
    /// A receiver loses its place if it has not pulled for this long.
    static let patienceMilliseconds: UInt64 = 1000

    private var receivers: [(node: NodeID, until: Instant)] = []
    /// The last nodes that got the whole table, fewer than a list of voters has.
    private(set) var served: [NodeID] = []
    /// What the receivers get. It is dropped with the last receiver.
    var snapshot: LogSnapshot?

    /// Whether a node without a log is served now.
    mutating func admits(_ node: NodeID, now: Instant) -> Bool {
        receivers.removeAll { $0.node == node }
        guard receivers.count < Self.receiversMax else { return false }
        receivers.append((node, now.advanced(byMilliseconds: Self.patienceMilliseconds)))
        return true
    }

    /// The node has been sent the last part.
    mutating func finish(_ node: NodeID) {
        receivers.removeAll { $0.node == node }
        served = served.filter { $0 != node }.suffix(VoterChoice.votersMax - 2) + [node]
    }

    mutating func advance(to now: Instant) {
        receivers.removeAll { $0.until <= now }
        if receivers.isEmpty { snapshot = nil }
    }
}
