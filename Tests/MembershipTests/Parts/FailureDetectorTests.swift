import ClusterCore
import Testing

@testable import Membership

@Suite struct FailureDetectorTests {
    private var node = PartFixture(others: 4)
    private var detector: FailureDetector
    private let subject = PartFixture.id(1)

    init() {
        // Only the probes that a test starts are sent.
        detector = FailureDetector(MembershipConfiguration(), now: .distantFuture)
    }

    /// Starts a probe of the subject, and returns its sequence number.
    private mutating func probe(isUrgent: Bool = false) throws -> UInt32 {
        detector.probe(
            subject,
            isUrgent: isUrgent,
            view: node.view,
            now: node.now,
            using: &node.numbers,
            output: &node.output
        )
        return try #require(node.take().messages.first?.number)
    }

    /// Returns the members whose probes have failed.
    private mutating func advance(_ milliseconds: UInt64) -> [NodeID] {
        node.wait(milliseconds)
        let failed = detector.expire(view: node.view, now: node.now, output: &node.output)
        _ = detector.startDueProbes(view: node.view, now: node.now, using: &node.numbers, output: &node.output)
        return failed
    }

    @Test mutating func `an ack from the subject ends the probe, and measures the round trip`() throws {
        let sequence = try probe()
        node.wait(3)
        let roundTrips = [2, 1].map { (number: Int) in
            detector.receiveAck(
                sequence,
                from: PartFixture.id(number),
                arrival: node.arrival(from: number),
                output: &node.output
            )
        }
        #expect(roundTrips == [nil, 3_000_000])
        #expect(advance(400) == [])
    }

    @Test mutating func `an unanswered ping is repeated over TCP and through three members, and then fails`() throws {
        let sequence = try probe()
        #expect(advance(150) == [])
        let sent = node.take().messages
        #expect(sent.first?.route == .repeatOverTCP)
        #expect(
            sent.dropFirst().map(\.body)
                == Array(repeating: .pingRequest(sequence: sequence, subject: subject), count: 3)
        )
        detector.receiveNack(sequence, from: PartFixture.id(2))
        #expect(advance(250) == [subject])
        // Two intermediaries have sent no nack.
        #expect(detector.health == 2)
    }

    @Test mutating func `only an intermediary can acknowledge for the subject`() throws {
        let sequence = try probe(isUrgent: true)
        detector.receiveIndirectAck(sequence, from: PartFixture.id(9), arrival: node.arrival(from: 9))
        #expect(detector.probeCount == 1)
        detector.receiveIndirectAck(sequence, from: PartFixture.id(2), arrival: node.arrival(from: 2))
        #expect(detector.probeCount == 0)
    }

    @Test mutating func `a probe does not fail after a local pause or a restart of its subject`() throws {
        _ = try probe()
        detector.notePause(now: node.now)
        #expect(advance(5000) == [])
        _ = try probe()
        let restart = node.change(1) { $0.generation += 1 }
        detector.note(restart, using: &node.numbers)
        #expect(detector.probeCount == 0)
    }

    @Test mutating func `a relay serves only members, sends a nack in time, and still forwards a late ack`() throws {
        for requester in [9, 2] {
            detector.relay(
                77,
                to: subject,
                for: PartFixture.id(requester),
                at: PartFixture.address(requester),
                view: node.view,
                now: node.now,
                using: &node.numbers,
                output: &node.output
            )
        }
        #expect(detector.relayCount == 1)
        let sequence = try #require(node.take().messages.first?.number)
        _ = advance(200)
        _ = detector.receiveAck(sequence, from: subject, arrival: node.arrival(from: 1), output: &node.output)
        #expect(node.take().messages.map(\.body) == [.nack(sequence: 77), .indirectAck(sequence: 77)])
    }

    @Test mutating func `a round probes every member once`() {
        detector.start(now: node.now, using: &node.numbers)
        var probed: [NodeID] = []
        for _ in 0..<4 {
            _ = advance(500)
            for id in node.take().messages.compactMap(\.target) {
                probed.append(id)
                detector.cancelProbes(of: id)
            }
        }
        #expect(probed.sorted() == (1...4).map(PartFixture.id))
    }
}
