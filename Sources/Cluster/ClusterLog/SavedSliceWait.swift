package import ClusterCore

/// After a stop of all nodes, keeps a slice from starting empty, and the log from forking, while a node with a saved
/// store may still come back.
///
/// The log does not record who saved its store, so a node that saves its own assumes that the others do too. The wait
/// affects only which items survive, never which are served.
package struct SavedSliceWait: Sendable {
    private var until: Instant?
    private var seenAlive: Set<NodeID> = []

    /// - Parameter until: nil if nobody is waited for.
    package init(until: Instant? = nil) { self.until = until }

    func awaits(_ node: NodeID) -> Bool { until != nil && !seenAlive.contains(node) }

    /// 0 if nobody is waited for.
    package func remainingMilliseconds(now: Instant) -> UInt64 {
        until.map { max($0, now).milliseconds(since: now) } ?? 0
    }

    /// Whether the node has been alive during the wait.
    package func hasSeen(_ node: NodeID) -> Bool { seenAlive.contains(node) }

    /// A node that has come back is not waited for a second time.
    mutating func note(_ members: [LogMember]) {
        if until != nil { seenAlive.formUnion(members.filter { !$0.isDown }.map(\.nodeGeneration.node)) }
    }

    /// Returns true once, when the wait is over.
    mutating func expire(now: Instant) -> Bool {
        guard let until, until <= now else { return false }
        self = SavedSliceWait()
        return true
    }
}
