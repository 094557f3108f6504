import ClusterCore
import Membership
import PeerProtocol
import Testing

@testable import ClusterControl

/// Rounds of doctor requests, and the results derived from the responses.
@Suite struct DoctorCheckerTests {
    private static let start = Instant(nanoseconds: 1_000_000_000)
    private static let configuration = ControlConfiguration()

    private func at(_ milliseconds: UInt64) -> Now {
        Now(instant: Self.start.advanced(byMilliseconds: milliseconds), unixMilliseconds: 50_000 + milliseconds)
    }

    /// Checks two members, 2 and 3.
    private func checker() -> DoctorChecker {
        let members = (2...3 as ClosedRange<UInt32>).map { number in
            let endpoint = Endpoint(.v4(number), port: 1)
            var member = CheckedMember(
                record: MemberRecord(
                    id: NodeID(high: 0, low: UInt64(number)),
                    generation: 1,
                    name: "n\(number)",
                    client: endpoint,
                    cluster: endpoint,
                    admin: endpoint
                )
            )
            member.number = PeerNumber(number)
            return member
        }
        return DoctorChecker(members, number: 9, Self.configuration, now: Self.start)
    }

    private func reply(_ number: UInt64 = 9, round: UInt8 = 0, clock: UInt64 = 50_000) -> DoctorReply {
        DoctorReply(
            number: number,
            round: round,
            unixMilliseconds: clock,
            hasHeardDatagrams: true,
            usesDatagrams: true,
            isConnected: true,
            settings: ""
        )
    }

    private static let seen = DoctorChecker.Sight(isConnected: true, isHeardByDatagram: true, hasHeardDatagram: false)
    private static let unseen = DoctorChecker.Sight(
        isConnected: true,
        isHeardByDatagram: false,
        hasHeardDatagram: false
    )

    @Test func `who has shown everything is asked no more, and then it is over`() throws {
        var checker = checker()
        let begun = checker.advance([Self.unseen, Self.unseen], now: at(0).instant)
        let first = try #require(begun)
        #expect(first.round == 0 && first.asked.map(\.record.name) == ["n2", "n3"])
        checker.receive(reply(), from: PeerNumber(3), at(1))
        let continued = checker.advance([Self.unseen, Self.seen], now: checker.nextRound)
        let second = try #require(continued)
        #expect(second.round == 1 && second.asked.map(\.record.name) == ["n2"])
        checker.receive(reply(round: 1), from: PeerNumber(2), at(201))
        #expect(checker.advance([Self.seen, Self.seen], now: checker.nextRound) == nil)
    }

    @Test func `it ends when its time is over`() {
        var checker = checker()
        var rounds: UInt64 = 0
        while checker.advance([Self.unseen, Self.unseen], now: checker.nextRound) != nil { rounds += 1 }
        let configuration = Self.configuration
        #expect(rounds == configuration.doctorCheckMilliseconds / configuration.doctorRoundMilliseconds)
        #expect(checker.waitedMilliseconds(checker.nextRound) == configuration.doctorCheckMilliseconds)
    }

    @Test func `a clock is told by the answer that took the least time`() {
        var checker = checker()
        _ = checker.advance([Self.unseen, Self.unseen], now: at(0).instant)
        checker.receive(reply(clock: 50_105), from: PeerNumber(2), at(10))
        #expect(checker.members[0].clockMilliseconds == 100)
        checker.receive(reply(clock: 59_000), from: PeerNumber(2), at(150))
        #expect(checker.members[0].clockMilliseconds == 100)
    }

    @Test func `answers to other doctor checks, and to rounds that were not, are none`() {
        var checker = checker()
        _ = checker.advance([Self.unseen, Self.unseen], now: at(0).instant)
        checker.receive(reply(8), from: PeerNumber(2), at(1))
        checker.receive(reply(round: 1), from: PeerNumber(2), at(1))
        checker.receive(reply(), from: PeerNumber(4), at(1))
        #expect(checker.members.allSatisfy { $0.reply == nil })
    }
}
