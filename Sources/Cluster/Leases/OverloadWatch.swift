package import ClusterCore

/// Lengthens the fence delay while several nodes are late at once.
///
/// A fenced node that still runs has to reconnect and resync. If it was late because the cluster is overloaded, that work
/// makes further nodes late. A longer delay is always safe: it only postpones a failover.
package struct OverloadWatch: Sendable {
    /// So many late nodes are no longer taken for independent failures.
    static let nodesMin = 3
    /// While they are only silent, they may have failed together, as with a zone.
    static let silenceFactor: UInt64 = 3
    /// Nodes that ping again were only slow.
    package static let overloadFactor: UInt64 = 10
    /// For how long such a ping counts.
    static let memoryMilliseconds: UInt64 = 5000

    private var late: Set<NodeID> = []
    /// When each node last pinged while it was late.
    private var slow: [NodeID: Instant] = [:]
    /// When each node closed its connection. Its process has probably ended, unless it pings again.
    private var disconnected: [NodeID: Instant] = [:]

    package init() {}

    /// Takes the nodes that have missed a ping. Call it regularly.
    package mutating func advance(late nodes: [NodeID], now: Instant) {
        if nodes.isEmpty, late.isEmpty, slow.isEmpty, disconnected.isEmpty { return }
        func isRecent(_ entry: (key: NodeID, value: Instant)) -> Bool {
            now.milliseconds(since: entry.value) < Self.memoryMilliseconds
        }
        (slow, disconnected) = (slow.filter(isRecent), disconnected.filter(isRecent))
        late = Set(nodes).subtracting(disconnected.keys)
    }

    package mutating func notePing(of node: NodeID, now: Instant) {
        if late.contains(node) { slow[node] = now }
        if !disconnected.isEmpty { disconnected[node] = nil }
    }

    package mutating func noteDisconnection(of node: NodeID, now: Instant) { disconnected[node] = now }

    package func isDisconnected(_ node: NodeID) -> Bool { disconnected[node] != nil }

    /// What the fence delay of a node is multiplied by.
    package func factor(for node: NodeID) -> UInt64 {
        if isDisconnected(node) { return 1 }
        return slow.count >= Self.nodesMin ? Self.overloadFactor : late.count >= Self.nodesMin ? Self.silenceFactor : 1
    }
}
