import ClusterCore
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

    /// The id of an order whose reply is ignored.
    mutating func untrackedOrder() -> UInt64 { orders.number() }

    mutating func receive(_ id: UInt64, _ outcome: OrderOutcome) { orders.receive(id, outcome) }

    mutating func takeOrderResults() -> [OrderBook.Result] { orders.takeResults() }

    // MARK: - Questions

    /// Begins a question to a member's admin port. It stays unanswered if the member is not connected.
    mutating func ask(_ number: PeerNumber, peers: PeerTable, now: Instant) -> Submission {
        let isAskable = peers[number].isControlConnected
        return (questions.ask(isAskable ? number : nil, now: now), isAskable)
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
    mutating func advanceDoctorCheck(_ sights: [DoctorChecker.Sight], now: Instant) -> (UInt8, [CheckedMember])? {
        guard let (round, asked) = checker?.advance(sights, now: now) else { return nil }
        return (round, asked)
    }

    mutating func finishDoctorCheck(_ result: DoctorCheck) {
        checker = nil
        finishedDoctorCheck = result
    }

    mutating func takeDoctorCheck() -> DoctorCheck? {
        defer { finishedDoctorCheck = nil }
        return finishedDoctorCheck
    }
}
