import CacheNode
import ClusterCore
import Encryption
import Membership
import PeerProtocol

/// Admin requests that this node has received and that wait for other members, and their results until the shell takes
/// them.
struct AdminRequests: Sendable {
    /// A request's id, and whether its frame is to be sent. If not, its result is known already.
    typealias Submission = (id: UInt64, isSent: Bool)

    private var orders = OrderBook()
    private var questions = QuestionBook()
    /// Nil unless a doctor check is running.
    private(set) var checker: DoctorChecker?
    /// The result of a doctor check, until the shell takes it.
    private var finishedDoctorCheck: DoctorCheck?

    /// Orders have no deadline here: ticks are short while one waits.
    var nextDeadline: Instant { min(checker?.nextRound ?? .distantFuture, questions.nextDeadline) }
    var isOrderWaiting: Bool { orders.isWaiting }

    mutating func expire(now: Instant, peers: PeerTable) {
        questions.expire(now: now)
        guard orders.isWaiting else { return }
        orders.expire(now: now, isGone: { peers[$0].isGone }, name: { peers[$0].name })
    }

    // MARK: - Orders

    /// Records the outcome of an order that this node has carried out itself, and returns its id.
    mutating func record(_ outcome: OrderOutcome) -> UInt64 {
        let id = orders.number()
        orders.settle(id, outcome)
        return id
    }

    /// Begins an order for another member. It is refused if the member is not connected.
    mutating func order(_ number: PeerNumber, peers: PeerTable, now: Instant) -> Submission {
        let peer = peers[number]
        guard peer.isControlConnected else {
            let isDown = peer.record?.liveness == .down
            let id = record(.refused(isDown ? .memberDown(name: peer.name) : .memberUnreachable(name: peer.name)))
            return (id, false)
        }
        let id = orders.number()
        orders.send(id, to: number, now: now)
        return (id, true)
    }

    /// Sends an order to another member, and returns its id.
    mutating func send(
        _ order: NodeOrder,
        by caller: String,
        to peer: PeerNumber,
        _ peers: PeerTable,
        _ turn: inout Turn
    ) -> UInt64 {
        let (id, isSent) = self.order(peer, peers: peers, now: turn.context.now.instant)
        if isSent { turn.send(.order(id: id, order, by: caller), to: peer) }
        return id
    }

    /// Orders all live members to end their rebalance pause. Their replies are ignored.
    mutating func resumeRebalancing(_ cluster: borrowing ClusterState, _ turn: inout Turn) -> RebalanceResumption {
        var release = RebalanceResumption(told: [cluster.membership.ownRecord.name])
        for index in cluster.peers.others where !cluster.peers[index].isGone {
            guard let record = cluster.peers[index].record, record.isLiving else { continue }
            if cluster.peers[index].isControlConnected {
                turn.send(.order(id: orders.number(), .resumeRebalancing), to: PeerNumber(UInt32(index)))
                release.told.append(record.name)
            } else {
                release.unreachable.append(record.name)
            }
        }
        release.told.sort()
        release.unreachable.sort()
        return release
    }

    mutating func receive(_ id: UInt64, _ outcome: OrderOutcome) { orders.receive(id, outcome) }

    mutating func takeOrderResults() -> [OrderBook.Result] { orders.takeResults() }

    // MARK: - Questions

    /// Begins a question to a member's admin port. It stays unanswered if the member is not connected.
    mutating func ask(_ number: PeerNumber, peers: PeerTable, now: Instant) -> Submission {
        let isAskable = peers[number].isControlConnected
        return (questions.ask(isAskable ? number : nil, now: now), isAskable)
    }

    /// Sends a question to another member, and returns its id.
    mutating func send(question target: String, to peer: PeerNumber, _ peers: PeerTable, _ turn: inout Turn) -> UInt64 {
        let (id, isSent) = ask(peer, peers: peers, now: turn.context.now.instant)
        if isSent { turn.send(.question(id: id, target: target), to: peer) }
        return id
    }

    mutating func receive(_ id: UInt64, _ answer: PeerAnswer, from peer: PeerNumber) {
        questions.receive(id, answer, from: peer)
    }

    mutating func takeAnswers() -> [(id: UInt64, answer: PeerAnswer?)] { questions.takeResults() }

    // MARK: - Doctor checks

    /// Begins a doctor check of all other members.
    mutating func runDoctorCheck(
        _ peers: PeerTable,
        number: UInt64,
        _ configuration: ControlConfiguration,
        now: Instant
    ) {
        var members: [CheckedMember] = []
        for index in peers.others where !peers[index].isGone {
            guard let record = peers[index].record, !record.isTombstone else { continue }
            var member = CheckedMember(record: record)
            member.number = PeerNumber(UInt32(index))
            members.append(member)
        }
        checker = DoctorChecker(members, number: number, configuration, now: now)
    }

    mutating func receive(_ reply: DoctorReply, from peer: PeerNumber, _ wall: Now) {
        checker?.receive(reply, from: peer, wall)
    }

    /// The next round and the members to ask in it; nil if the doctor check is over.
    mutating func advanceDoctorCheck(_ cluster: borrowing ClusterState, now: Instant) -> (UInt8, [CheckedMember])? {
        guard let checker else { return nil }
        let sights = checker.members.map { member in
            let shown = cluster.membership.udpCheckResult(with: member.record.id, number: checker.number)
            return DoctorChecker.Sight(
                isConnected: cluster.peers.isReachable(Int(member.number.value)),
                isHeardByDatagram: shown.isHeard,
                hasHeardDatagram: shown.isAnswered
            )
        }
        guard let (round, asked) = self.checker?.advance(sights, now: now) else { return nil }
        return (round, asked)
    }

    mutating func finishDoctorCheck(_ cluster: borrowing ClusterState, _ keys: KeyExchange, isUpgrading: Bool, now: Now)
    {
        guard let checker else { return }
        var result = DoctorCheck(
            own: cluster.membership.ownRecord,
            settings: cluster.configuration.changeable.commonSettings,
            allSettings: cluster.configuration.changeable.all,
            furtherCompared: cluster.configuration.changeable.furtherCompared,
            usesDatagrams: cluster.configuration.usesDatagrams,
            members: checker.members,
            seeds: cluster.membership.seedContacts,
            clockDistanceMax: cluster.configuration.clockDistanceMaxMilliseconds,
            waitedMilliseconds: checker.waitedMilliseconds(now.instant)
        )
        result.isUpgrading = isUpgrading
        if case .seeking(let seeking) = cluster.membership.phase { result.seeking = seeking }
        for place in result.members.indices {
            let number = result.members[place].number
            if let record = cluster.peers[number].record { result.members[place].record = record }
            if let ring = keys.ring {
                result.members[place].hasKeyInUse = keys.keys(of: number)?.contains(ring.active)
            }
        }
        self.checker = nil
        finishedDoctorCheck = result
    }

    mutating func takeDoctorCheck() -> DoctorCheck? {
        defer { finishedDoctorCheck = nil }
        return finishedDoctorCheck
    }
}
