import CacheNode
import ClusterCore
import ClusterLog
import Membership
package import PeerProtocol
import Raft

/// A drain of a node. That node assigns the id, and reports the progress to all others.
package struct DrainTask: Hashable, Sendable {
    /// The name of the node that is drained.
    package var node: String
    package var stamp: DrainStamp
    /// Slices that the node was engaged in when the drain began.
    package var total: Int
    package var left: Int
    /// The bytes that the node stored for the slices that have moved, whichever node sent them.
    package var movedBytes: UInt64 = 0
    /// Why the drain is blocked or has failed; otherwise empty.
    package var blocked = ""

    /// Eight hexadecimal digits.
    package var id: String { String(hexadecimal(UInt64(stamp.number)).suffix(8)) }
    package var state: DrainStamp.State { stamp.state }
    package var done: Int { max(0, total - left) }

    /// An estimate from the rate so far; nil if there is no rate.
    package var secondsLeft: Int? {
        guard state == .running, blocked.isEmpty, done > 0, stamp.milliseconds > 0 else { return nil }
        return Int(UInt64(stamp.milliseconds) * UInt64(left) / UInt64(done) / 1000) + 1
    }

    /// `62 %, 8 s left`.
    package var progress: String {
        "\(Readable.percent(done, of: total)) %" + (secondsLeft.map { ", \($0) s left" } ?? "")
    }
}

/// The drains that this node knows: its own, and those that others report.
struct DrainLedger: Sendable {
    /// How many finished drains are kept for queries. The oldest is dropped first.
    static let finishedMax = 50
    /// A drain in which no slice moves for this long is reported as blocked.
    static let stuckMilliseconds: UInt64 = 10_000

    /// After its last slice has moved, a voter waits this long for its replacement, unless the quorum needs it for longer.
    static let voteMilliseconds: UInt64 = 5000

    /// Newest last.
    private(set) var all: [DrainTask] = []
    /// The last one of this node.
    private(set) var own: DrainTask? { didSet { if let own { keep(own) } } }
    private var beganAt = Instant(nanoseconds: 0)
    /// The time at which `left` of this node's drain last changed.
    private var progressAt = Instant(nanoseconds: 0)
    /// The bytes that this node stored when its drain began.
    private var bytes: UInt64 = 0
    private var news: [DrainTask] = []

    var isRunning: Bool { own?.state == .running }

    var isAnyRunning: Bool { all.contains { $0.state == .running } }

    func mayAwaitVote(now: Instant) -> Bool { now.milliseconds(since: progressAt) < Self.voteMilliseconds }

    /// - Parameter bytes: the bytes that this node stores.
    mutating func begin(_ task: DrainTask, bytes: UInt64, now: Instant) {
        own = task
        (beganAt, progressAt, self.bytes) = (now, now, bytes)
    }

    /// Begins this node's drain.
    mutating func begin(_ own: MemberView, number: UInt32, by caller: String, slices: Int, wall: Now, now: Instant) {
        let stamp = DrainStamp(number: number, unixMilliseconds: wall.unixMilliseconds, by: caller)
        let task = DrainTask(node: own.record.name, stamp: stamp, total: slices, left: slices)
        begin(task, bytes: own.report.storedBytes, now: now)
    }

    /// Records how many slices are left.
    ///
    /// - Parameters:
    ///   - unreachable: the names of members that this node does not reach.
    ///   - quarantined: the names of other members that are in the ring, but take no slices.
    ///   - hasQuorum: whether this node takes part in the log. Otherwise the fault is more likely its own.
    /// - Returns: why the drain is blocked, once each time that it becomes blocked.
    mutating func note(
        left: Int,
        unreachable: [String],
        quarantined: [String] = [],
        hasQuorum: Bool = true,
        now: Instant
    ) -> String? {
        guard var task = own else { return nil }
        let wasBlocked = !task.blocked.isEmpty
        if left != task.left { progressAt = now }
        task.left = left
        task.movedBytes = bytes * UInt64(task.done) / UInt64(max(1, task.total))
        task.stamp.milliseconds = UInt32(clamping: now.milliseconds(since: beganAt))
        task.blocked = ""
        if left > 0, now.milliseconds(since: progressAt) >= Self.stuckMilliseconds {
            task.blocked =
                if !hasQuorum {
                    "\(task.node) has no quorum; if the other nodes have one, stop its process and forget it there"
                } else if !quarantined.isEmpty {
                    "some slices wait for the quarantine of \(ClusterCondition.list(names: quarantined)) to end"
                } else {
                    unreachable.isEmpty
                        ? "no slice moved for 10 s" : "cannot reach " + unreachable.joined(separator: ", ")
                }
        }
        own = task
        return wasBlocked || task.blocked.isEmpty ? nil : task.blocked
    }

    /// Marks the drains that a sickness has stopped. Such a member's own reports may not arrive.
    mutating func block(_ sick: [SickMember]) {
        for member in sick {
            guard let refusal = member.drainRefusal, var task = running(of: member.name) else { continue }
            task.blocked = refusal.description
            keep(task)
        }
    }

    /// Ends this node's drain.
    mutating func end(_ state: DrainStamp.State) {
        own?.blocked = ""
        own?.stamp.state = state
    }

    /// Records the drain in another node's report.
    mutating func hear(_ report: NodeReport, from node: String) {
        guard let stamp = report.drain else { return }
        let task = DrainTask(
            node: node,
            stamp: stamp,
            total: Int(report.drainTotal),
            left: Int(report.drainLeft),
            movedBytes: report.sentBytes,
            blocked: report.blocked
        )
        // Ignore an unknown drain that has already ended. It may have been dropped from the history.
        if task.state == .running || place(of: task) != nil { keep(task) }
    }

    /// Ends the drain of a node that sends no more reports, because it has finished and left, or has failed.
    mutating func lose(_ node: String, hasLeft: Bool) {
        guard var task = running(of: node) else { return }
        task.stamp.state = hasLeft ? .done : .failed
        task.blocked = hasLeft ? "" : "\(node) was lost at \(Readable.percent(task.done, of: task.total)) %"
        if hasLeft { task.left = 0 }
        keep(task)
    }

    func running(of node: String) -> DrainTask? { all.last { $0.node == node && $0.state == .running } }

    /// Drains that began or ended since the last call.
    mutating func takeNews() -> [DrainTask] {
        defer { news = [] }
        return news
    }

    /// The events for the drains that began or ended since the last call.
    mutating func takeEvents() -> [MembershipEvent] {
        takeNews().map { task in
            task.state == .running
                ? .drainBegan(name: task.node, task: task.id, by: task.stamp.by)
                : .drainEnded(name: task.node, task: task.id, result: "\(task.state)")
        }
    }

    /// Ends the drain of a member that is down or gone. Returns whether it had reported one.
    mutating func lose(_ peer: PeerNumber, _ cluster: borrowing ClusterState) -> Bool {
        guard let record = cluster.peers[peer].record, cluster.peers[peer].report.drain?.state == .running else {
            return false
        }
        let hasLeft = cluster.membership.tombstones.contains { $0.id == record.id && $0.lifecycle == .left }
        lose(record.name, hasLeft: hasLeft)
        return true
    }

    /// Records the progress of this node's drain, and ends it once its slices and its vote have moved. Returns whether it has.
    mutating func advance(
        _ cluster: borrowing ClusterState,
        _ shards: ReplicationLink,
        _ call: inout ControlCall
    ) -> Bool {
        let left = shards.summary.census.engaged
        let unreachable = cluster.peers.indices.filter {
            $0 > 1 && !cluster.peers[$0].isGone && cluster.peers[$0].record?.isTombstone == false
                && !cluster.peers.isReachable($0)
        }
        let names = unreachable.map { cluster.peers[$0].name }
        let quarantined = cluster.quarantinedNodes.filter { $0 != cluster.log.id && cluster.ring.contains($0) }.map {
            cluster.name(of: $0)
        }
        let hasQuorum = cluster.hasQuorum(now: call.now.instant)
        if let reason = note(
            left: left,
            unreachable: names,
            quarantined: quarantined,
            hasQuorum: hasQuorum,
            now: call.now.instant
        ) {
            call.effects.append(.log(.drainBlocked(reason)))
        }
        let keepsVote =
            cluster.log.hasVoteToPassOn
            || (cluster.log.isVoter && !cluster.log.hasItsVoters && mayAwaitVote(now: call.now.instant))
        let isDone = left == 0 && shards.isSummaryCurrent && !keepsVote && !cluster.log.appliedVoters.isJoint
        guard isDone || !cluster.configuration.replication.rules.drainsCompletely else { return false }
        end(.done)
        return true
    }

    private func place(of task: DrainTask) -> Int? {
        all.lastIndex { $0.stamp.number == task.stamp.number && $0.node == task.node }
    }

    private mutating func keep(_ task: DrainTask) {
        if let place = place(of: task) {
            if all[place].state != task.state { news.append(task) }
            all[place] = task
        } else {
            // A node has one drain at a time, so the report of the earlier one's end was lost.
            if var earlier = running(of: task.node) {
                earlier.stamp.state = .cancelled
                keep(earlier)
            }
            news.append(task)
            all.append(task)
        }
        if all.count(where: { $0.state != .running }) > Self.finishedMax,
            let oldest = all.firstIndex(where: { $0.state != .running })
        {
            all.remove(at: oldest)
        }
    }
}
