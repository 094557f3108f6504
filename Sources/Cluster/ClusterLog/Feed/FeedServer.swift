import ClusterCore
import Raft

/// Answers the pulls of other nodes' `Feed`s with committed entries, a snapshot, or the names of other nodes to ask.
struct FeedServer: Sendable {
    /// What a node knows when a pull arrives.
    struct View {
        var isVoter: Bool
        /// Whether this node sends its present table to nodes without a log, even if it is no voter.
        var relaysTable: Bool
        /// The voters that other nodes have named to this one.
        var hearsay: [NodeID]
        var pace: ClusterPace
    }

    /// A node that waits for the entries after an index.
    private struct Waiter: Sendable {
        var node: NodeID
        var after: UInt64
        var until: Instant
    }

    private let configuration: ClusterLogConfiguration
    /// The pending pulls, at most one for each node.
    private var waiters: [Waiter] = []
    private var filter = PullFilter()
    private var relay = SnapshotRelay()

    init(_ configuration: ClusterLogConfiguration) { self.configuration = configuration }

    mutating func advance(to now: Instant) { relay.advance(to: now) }

    /// Returns the reply to a pull; nil if the pull has to wait for new entries, or gets no reply.
    mutating func answer(
        _ pull: PullFilter.Pull,
        from node: NodeID,
        _ raft: borrowing Raft,
        _ applied: borrowing AppliedLog,
        _ view: View,
        now: Instant
    ) -> ClusterLogContent? {
        waiters.removeAll { $0.node == node || $0.until <= now }
        if pull.after == 0, view.relaysTable {
            guard filter.admits(pull, from: node, view.pace, now: now) else { return nil }
            return relayTable(pull, to: node, own: raft.id, applied, now)
        }
        guard view.isVoter else {
            let voters = applied.voters.all.isEmpty ? view.hearsay : applied.voters.all
            return voters.isEmpty ? nil : .voters(voters)
        }
        guard pull.after < raft.commitIndex else {
            let until = now.advanced(byMilliseconds: configuration.pullMilliseconds * 4)
            waiters.append(Waiter(node: node, after: pull.after, until: until))
            return nil
        }
        guard filter.admits(pull, from: node, view.pace, now: now) else { return nil }
        if let segment = raft.committedEntries(after: pull.after) { return .entries(segment) }
        let first = raft.snapshotPart(from: 0)
        let isContinued = first.index == pull.snapshotIndex && pull.snapshotBytes > 0
        return .snapshot(isContinued ? raft.snapshotPart(from: pull.snapshotBytes) : first)
    }

    private mutating func relayTable(
        _ pull: PullFilter.Pull,
        to node: NodeID,
        own: NodeID,
        _ applied: borrowing AppliedLog,
        _ now: Instant
    ) -> ClusterLogContent {
        guard relay.admits(node, now: now) else { return .voters((relay.served + [own]).sorted()) }
        let snapshot = if let snapshot = relay.snapshot { snapshot } else { applied.snapshot() }
        relay.snapshot = snapshot
        let start = pull.snapshotIndex == snapshot.index ? pull.snapshotBytes : 0
        let part = snapshot.part(from: start, bytesMax: configuration.raft.messageBytesMax)
        if part.isLast { relay.finish(node) }
        return .snapshot(part)
    }

    /// Returns the newly committed entries for the nodes with a pending pull.
    mutating func answerWaiters(_ raft: borrowing Raft, now: Instant) -> [OutgoingMessage] {
        let commitIndex = raft.commitIndex
        guard waiters.contains(where: { $0.after < commitIndex }) else { return [] }
        var replies: [OutgoingMessage] = []
        for waiter in waiters where waiter.after < commitIndex && waiter.until > now {
            // If the entries have been compacted, the next pull gets the snapshot.
            guard let segment = raft.committedEntries(after: waiter.after) else { continue }
            replies.append(OutgoingMessage(.entries(segment), to: waiter.node))
        }
        waiters.removeAll { $0.after < commitIndex }
        return replies
    }
}
