import CacheNode
import ClusterCore
import Membership
import PeerProtocol
import SliceTable

// Decides what becomes of the items after an outage, before this node serves any of them.
//
// Applications cannot invalidate anything while the quorum is lost. A memcached pool returns empty from a crash, but here
// the replicas bring the old values back.
//
// A node that has not known the cluster to serve for longer than a failover takes *waits*: it withholds its lease. Once it
// has a quorum again, it asks the voters, or as a voter all members, when they last knew of service.
//
// - A recent time ends the wait, provided that this node has applied the sender's last flush. That is all that happens
//   after a start or a partition of one node, and it is how the other nodes follow a decision.
// - If everybody waits, there was an outage. Any voter may conclude that the items stay, so a pause needs no election.
//   Only the leader flushes, with an entry in the log.
//
// docs/internals/outages.md has the rules.

struct OutageReview: Sendable {
    /// What the review needs to know of this node and its log.
    struct View {
        var own: NodeID
        var branch: UInt64
        var history: OutageHistory
        var isVoter: Bool
        /// Whether it leads, and has applied all entries of earlier leaders.
        var isLeader: Bool
        var isLarge: Bool
        var settings: ClusterSettings
        var now: Now
        /// The members take this node to be running at another address, so it cannot ask them yet.
        var isIDInUse = false
    }

    enum Action: Equatable {
        /// Send a query to the voters, or to all members.
        case ask(all: Bool)
        case propose(Outage)
    }

    private enum Phase {
        case idle
        /// The node waits, and has had a quorum since then.
        case asking(since: Instant)
        /// The leader has proposed a flush, and waits whatever it hears.
        case flushing(Outage)
        /// The node serves again. It records the outage when the gateways have reported their refused writes.
        case counting(Outage, since: Instant)
    }

    /// How long members have to answer before they count as absent.
    static let patienceMilliseconds: UInt64 = 1000
    /// When an outage whose items stay is recorded, and until when that is tried.
    static let recordMilliseconds: Range<UInt64> = 1500..<30_000
    /// Voters that end an outage within this time mean the same one. Two outages are further apart.
    private static let sameOutageMilliseconds: UInt64 = 3000
    /// An outage that ended longer ago is no event for a node that learns of it.
    private static let newsMilliseconds: UInt64 = 60_000

    private let rules: ClusterRules
    private var gap: ServiceGap
    private var phase = Phase.idle
    /// The last answer of each node in this phase.
    private var answers: [NodeID: OutageAnswer] = [:]
    /// When a member last answered from another branch of the log.
    private var splitHeardAt: Instant?
    private var nextQuery = Instant(nanoseconds: 0)
    private var nextProposal = Instant(nanoseconds: 0)
    private var quorumUntil = Instant(nanoseconds: 0)
    /// A longer gap is an outage. Nil while the node has no log, or one that is yet to be raised.
    private var limitMilliseconds: UInt64?
    private var mayFlush = false
    /// The checkpoint that the shards continue from, and whether `gap` has taken its time.
    private var inherited: (origin: StoreCheckpoint.Origin, isDated: Bool)?
    /// What the shards and the journal have got.
    private var sentFlush: Outage?
    private var announced: Outage?

    init(_ configuration: ControlConfiguration) {
        rules = configuration.rules
        gap = ServiceGap(hasLostMemory: !(configuration.hasDiskTier && rules.keptStoresCountAsMemory))
    }

    // MARK: - This node

    mutating func inherit(_ origin: StoreCheckpoint.Origin) {
        if rules.keptStoresCountAsMemory { gap.hasLostMemory = false }
        if !origin.isRecovered { inherited = (origin, false) }
    }

    mutating func noteDiscardedStore() { gap.hasLostMemory = true }

    /// The cluster begins anew without items, so there is nothing to decide.
    mutating func skip(now: Instant) { gap.noteService(now) }

    mutating func note(refusedWrites: UInt64) { gap.note(refusedWrites: refusedWrites) }

    /// Call it before the log's lease is used.
    ///
    /// - Parameter failoverMilliseconds: the longest failover; nil if no gap is to count as an outage.
    mutating func note(quorumUntil: Instant, failoverMilliseconds: UInt64?, policy: OutagePolicy, now: Now) {
        self.quorumUntil = quorumUntil
        limitMilliseconds = failoverMilliseconds
        mayFlush = policy != .keep && rules.flushesAfterOutages
        if let (origin, isDated) = inherited, !isDated {
            let age = now.unixMilliseconds - min(now.unixMilliseconds, origin.clusterMilliseconds)
            gap.noteService(millisecondsBefore: age, now.instant)
            inherited = (origin, true)
        }
        if isWaiting(now.instant) {
            gap.noteOutage()
        } else if quorumUntil > now.instant {
            gap.noteQuorum(until: quorumUntil)
        }
    }

    /// Whether this node must not answer from its store, as a primary or as a replica.
    func withholdsService(now: Instant) -> Bool { mayFlush && rules.serviceAwaitsOutageReview && isWaiting(now) }

    private func isWaiting(_ now: Instant) -> Bool { limitMilliseconds.map { gap.exceeds($0, now: now) } ?? false }

    /// Whether `advance` has nothing to do.
    func isIdle(now: Instant) -> Bool { if case .idle = phase { !isWaiting(now) } else { false } }

    // MARK: - Queries

    func answer(askedAt: Instant, _ view: View) -> OutageAnswer {
        var answer = OutageAnswer(askedAt: askedAt)
        (answer.branch, answer.flushNumber) = (view.branch, view.history.lastFlush?.number ?? 0)
        answer.unservedMilliseconds = gap.milliseconds(now: view.now.instant)
        answer.isWaiting = isWaiting(view.now.instant) || answer.unservedMilliseconds == nil
        (answer.hasLostMemory, answer.refusedWrites) = (gap.hasLostMemory, gap.refusedWrites)
        answer.unixMilliseconds = view.now.unixMilliseconds
        return answer
    }

    mutating func receive(_ answer: OutageAnswer, from node: NodeID, _ view: View) {
        guard answer.askedAt <= view.now.instant else { return }
        guard answer.branch == view.branch else {
            if answer.branch != 0 { splitHeardAt = view.now.instant }
            return
        }
        switch phase {
        case .idle, .flushing: break
        case .counting: answers[node] = answer
        case .asking(let since):
            guard answer.askedAt >= since else { return }
            answers[node] = answer
            // Counted from the query, so that a delayed answer cannot make the service look more recent.
            if let age = answer.unservedMilliseconds, hasFlush(of: answer, view) {
                gap.noteService(millisecondsBefore: age, answer.askedAt)
            }
        }
    }

    private func hasFlush(of answer: OutageAnswer, _ view: View) -> Bool {
        answer.flushNumber <= view.history.lastFlush?.number ?? 0
    }

    // MARK: - The decision

    /// - Parameters:
    ///   - isQuorum: whether some nodes are a quorum of the voters.
    ///   - loss: what the answers say about the members; nil if this node has never been one.
    mutating func advance(
        _ view: View,
        isQuorum: ((NodeID) -> Bool) -> Bool,
        loss: ([NodeID: OutageAnswer]) -> MemoryLoss?
    ) -> Action? {
        let now = view.now.instant
        let isWaiting = isWaiting(now)
        if isWaiting, quorumUntil <= now || view.isIDInUse { return enter(.idle) }
        switch phase {
        case .idle where !isWaiting: return nil
        case .counting(let outage, let since) where !isWaiting: return count(outage, since: since, view)
        case .idle, .counting:
            enter(.asking(since: now))
            return advance(view, isQuorum: isQuorum, loss: loss)
        case .asking(let since):
            guard isWaiting else { return enter(.idle) }
            answers[view.own] = answer(askedAt: now, view)
            let hasAllWaited = answers.values.allSatisfy { $0.isWaiting && hasFlush(of: $0, view) }
            guard view.isVoter, hasAllWaited, isQuorum({ answers[$0] != nil }) else { return query(view) }
            return decide(loss(answers), isOverdue: now.milliseconds(since: since) >= Self.patienceMilliseconds, view)
        case .flushing(let outage):
            if view.history.lastFlush == outage { gap.noteService(now) }
            return view.isLeader && view.history.nextNumber == outage.number ? propose(outage, view) : enter(.idle)
        }
    }

    private mutating func decide(_ loss: MemoryLoss?, isOverdue: Bool, _ view: View) -> Action? {
        let now = view.now
        // A sole voter has a quorum before it has heard of anybody.
        if loss?.hasUnknownMembers == true, mayFlush, !isOverdue { return query(view) }
        guard let loss, loss.kept + loss.absent > 0 else {
            // There are no items.
            gap.noteService(now.instant)
            return enter(.idle)
        }
        let isForced = view.settings.afterOutage == .flush
        // A member that has not answered may know that the gap was short.
        guard loss.isComplete || isOverdue || !mayFlush || (!isForced && loss.isCertainlyMinor) else {
            return query(view)
        }
        let flushes = mayFlush && (isForced || loss.isMajor(rules))
        // Two branches that have met are about to merge, and a flush would end with its branch.
        let isMerging = splitHeardAt.map { now.instant.milliseconds(since: $0) < Self.patienceMilliseconds } ?? false
        guard (view.isLeader && !isMerging) || !flushes else { return query(view) }
        let sessions = rules.outageFlushSparesSessions ? view.settings.sessions : .empty
        // The old items' versions come from the clocks of the members that have them.
        let times = answers.values.filter { !$0.hasLostMemory }.map(\.unixMilliseconds)
        let outage = Outage(
            number: view.history.nextNumber,
            endedUnixMilliseconds: times.reduce(now.unixMilliseconds, max),
            milliseconds: gap.milliseconds(now: now.instant),
            outcome: flushes ? .flushed(sparing: sessions) : .kept(refusedWrites: 0)
        )
        if flushes {
            enter(.flushing(outage))
            return propose(outage, view)
        }
        gap.noteService(now.instant)
        phase = .counting(outage, since: now.instant)
        return nil
    }

    private mutating func count(_ outage: Outage, since: Instant, _ view: View) -> Action? {
        let (waited, ended) = (view.now.instant.milliseconds(since: since), outage.endedUnixMilliseconds)
        let recorded = view.history.last?.endedUnixMilliseconds ?? 0
        guard max(recorded, ended) - min(recorded, ended) >= Self.sameOutageMilliseconds,
            waited < Self.recordMilliseconds.upperBound
        else { return enter(.idle) }
        guard waited >= Self.recordMilliseconds.lowerBound else { return query(view) }
        answers[view.own] = answer(askedAt: view.now.instant, view)
        var outage = outage
        outage.number = view.history.nextNumber
        outage.outcome = .kept(refusedWrites: answers.values.reduce(0) { $0 &+ $1.refusedWrites })
        return propose(outage, view)
    }

    @discardableResult
    private mutating func enter(_ next: Phase) -> Action? {
        (phase, answers) = (next, [:])
        (nextQuery, nextProposal) = (Instant(nanoseconds: 0), Instant(nanoseconds: 0))
        return nil
    }

    private mutating func query(_ view: View) -> Action? {
        guard nextQuery <= view.now.instant else { return nil }
        let isUrgent = isWaiting(view.now.instant) && !view.isLarge
        nextQuery = view.now.instant.advanced(byMilliseconds: isUrgent ? 20 : 200)
        return .ask(all: view.isVoter)
    }

    private mutating func propose(_ outage: Outage, _ view: View) -> Action? {
        guard nextProposal <= view.now.instant else { return nil }
        nextProposal = view.now.instant.advanced(byMilliseconds: 1000)
        return .propose(outage)
    }

    // MARK: - Following the log

    /// The rule of the table's last flush, unless the shards have it. They must get it before the table.
    mutating func takeFlush(_ table: SliceTable) -> FlushRule? {
        guard let flush = table.outages.lastFlush, case .flushed(let sessions) = flush.outcome,
            exchange(&sentFlush, with: flush) != flush
        else { return nil }
        // Each rule costs a pass over all items.
        if let origin = inherited?.origin, origin.branch == table.branches.branchID,
            origin.appliedIndex >= table.outages.flushIndex
        {
            return nil
        }
        return FlushRule(filter: FlushFilter(sparing: sessions), version: flush.endedUnixMilliseconds << 16)
    }

    /// The event of the table's last outage, once.
    mutating func takeEvent(_ table: SliceTable, now: Now) -> MembershipEvent? {
        guard let outage = table.outages.last, exchange(&announced, with: outage) != outage,
            now.unixMilliseconds < outage.endedUnixMilliseconds + Self.newsMilliseconds
        else { return nil }
        return .outageEnded(isFlushed: outage.isFlushed, summary: outage.summary)
    }
}
