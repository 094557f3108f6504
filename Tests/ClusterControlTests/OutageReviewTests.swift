import ClusterCore
import Membership
import PeerProtocol
import SliceTable
import Testing

@testable import ClusterControl

/// - Parameter members: a letter for each: k has kept its memory, e has returned empty, a is absent, r was reinstalled, n is
///   new, u is unknown to gossip, and w is a witness that has restarted.
private func loss(_ members: String) -> MemoryLoss? {
    var (memory, records, answers) = (ClusterMemory(), [MemberRecord](), [NodeID: OutageAnswer]())
    memory.members = []
    for (index, letter) in members.enumerated() {
        var record = MemberRecord.sample(UInt32(index + 1))
        record.weight = letter == "w" ? 0 : 1000
        if index > 0, letter != "n" {
            memory.members?.append(RememberedMember(id: record.id, name: record.name, endpoint: record.cluster))
        }
        if letter == "r" { record.id = MemberRecord.sample(UInt32(index + 100)).id }
        if letter == "u" { continue }
        records.append(record)
        var answer = OutageAnswer(askedAt: Instant(nanoseconds: 0))
        answer.hasLostMemory = letter != "k"
        if letter != "a" { answers[record.id] = answer }
    }
    return MemoryLoss(memory, own: records[0], records: records, answers: answers)
}

@Suite struct MemoryLossTests {
    @Test(arguments: ["kee", "kea", "ker", "kkeaa", "keaw", "keennn"])
    func `more than half is lost`(members: String) { #expect(loss(members)?.isMajor(.all) == true) }

    @Test(arguments: ["kke", "kkee", "kkea", "kaa", "kaaw", "kew", "kkknnnn", "kaan"])
    func `half or less is lost, or nobody has certainly crashed`(members: String) {
        #expect(loss(members)?.isMajor(.all) == false)
    }
}

@Suite struct OutageReviewTests {
    /// A voter of three that has served until 1 s, and has a quorum again from 10 s on.
    private struct Voter {
        let other = MemberRecord.sample(2).id
        var review = OutageReview(ControlConfiguration())
        var view = OutageReview.View(
            own: MemberRecord.sample(1).id,
            branch: 0,
            history: OutageHistory(),
            isVoter: true,
            isLeader: true,
            isLarge: false,
            settings: ClusterSettings(replicas: 1, partition: .safe, fenceDelayMilliseconds: 600),
            now: Now(instant: Instant(nanoseconds: 0), unixMilliseconds: 0)
        )
        let members: String

        init(_ members: String) {
            self.members = members
            review.skip(now: view.now.instant)
            review.note(refusedWrites: 100)
            advance(to: 300)
            review.note(refusedWrites: 103)
            advance(to: 10_000)
        }

        var isWithheld: Bool { review.withholdsService(now: view.now.instant) }

        @discardableResult
        mutating func advance(to milliseconds: UInt64) -> OutageReview.Action? {
            view.now = Now(instant: Instant(nanoseconds: milliseconds * 1_000_000), unixMilliseconds: milliseconds)
            let until = view.now.instant.advanced(byMilliseconds: 700)
            review.note(quorumUntil: until, failoverMilliseconds: 3600, policy: .auto, now: view.now)
            return review.advance(view, isQuorum: { [other] in $0(other) }, loss: { [members] _ in loss(members) })
        }

        mutating func hear(_ change: (inout OutageAnswer) -> Void = { _ in }) {
            var answer = OutageAnswer(askedAt: view.now.instant)
            answer.isWaiting = true
            change(&answer)
            review.receive(answer, from: other, view)
        }
    }

    @Test func `the leader flushes once the absent have had their time, and serves when it has applied that`() {
        var voter = Voter("kea")
        voter.hear()
        #expect(voter.advance(to: 10_999) == .ask(all: true))
        let flush = Outage(
            number: 1,
            endedUnixMilliseconds: 11_000,
            milliseconds: 10_000,
            outcome: .flushed(sparing: .standard)
        )
        #expect(voter.advance(to: 11_000) == .propose(flush))
        voter.hear { ($0.isWaiting, $0.unservedMilliseconds) = (false, 0) }
        voter.advance(to: 11_010)
        #expect(voter.isWithheld)
        voter.view.history.record(flush, at: 9)
        voter.advance(to: 11_020)
        #expect(!voter.isWithheld)
    }

    @Test func `another voter waits until it has applied the flush of a member that serves`() {
        var voter = Voter("kee")
        voter.view.isLeader = false
        voter.hear()
        #expect(voter.advance(to: 12_000) == .ask(all: true))
        voter.hear { ($0.isWaiting, $0.unservedMilliseconds, $0.flushNumber) = (false, 0, 1) }
        #expect(voter.isWithheld)
        let flush = Outage(number: 1, endedUnixMilliseconds: 0, milliseconds: nil, outcome: .flushed(sparing: .empty))
        voter.view.history.record(flush, at: 9)
        voter.hear { ($0.isWaiting, $0.unservedMilliseconds, $0.flushNumber) = (false, 0, 1) }
        #expect(!voter.isWithheld)
    }

    @Test(arguments: ["ku", "eu"])
    func `a member of which gossip has not heard yet has its time too`(members: String) {
        var voter = Voter(members)
        voter.hear()
        #expect(voter.advance(to: 10_999) == .ask(all: true) && voter.isWithheld)
        voter.advance(to: 11_000)
        #expect(!voter.isWithheld)
    }

    @Test func `no flush is proposed while a member answers from another branch`() {
        var voter = Voter("kea")
        voter.hear()
        voter.advance(to: 10_900)
        voter.hear { $0.branch = 7 }
        #expect(voter.advance(to: 11_899) == .ask(all: true) && voter.isWithheld)
        guard case .propose = voter.advance(to: 11_900) else {
            Issue.record("the flush has not followed")
            return
        }
    }

    @Test func `an answer from before the outage ends no wait`() {
        var voter = Voter("kee")
        voter.hear { ($0.askedAt, $0.isWaiting, $0.unservedMilliseconds) = (Instant(nanoseconds: 1), false, 0) }
        #expect(voter.isWithheld)
    }

    @Test func `any voter keeps the items at once, and records the refused writes a little later`() {
        var voter = Voter("kka")
        voter.view.isLeader = false
        voter.hear()
        #expect(voter.advance(to: 10_001) == nil && !voter.isWithheld)
        voter.hear { $0.refusedWrites = 4 }
        let kept = Outage(
            number: 1,
            endedUnixMilliseconds: 10_001,
            milliseconds: 9001,
            outcome: .kept(refusedWrites: 7)
        )
        #expect(voter.advance(to: 11_501) == .propose(kept))
        voter.view.history.record(kept, at: 9)
        #expect(voter.advance(to: 13_000) == nil && voter.review.isIdle(now: voter.view.now.instant))
    }
}
