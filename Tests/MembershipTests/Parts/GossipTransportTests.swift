import ClusterCore
import Testing

@testable import Membership

@Suite struct GossipTransportTests {
    private var node = PartFixture(others: 2)
    private var transport = GossipTransport(MembershipConfiguration())
    private let ping = GossipMessage.ping(GossipProbe(sequence: 1, hash: 1))

    /// The transports that a ping to node 1 uses.
    private mutating func used(_ route: MembershipOutput.Route, cause: Arrival? = nil) -> [String] {
        var (output, effects) = (MembershipOutput(), [MembershipEffect]())
        output.send(ping, to: PartFixture.record(1), route: route)
        transport.transmit(output, from: node.view.own, cause: cause, effects: &effects)
        return effects.map { if case .stream = $0 { "TCP" } else { "UDP" } }
    }

    @Test mutating func `while UDP works, only replies and copies use TCP`() {
        #expect(used(.usual) == ["UDP"])
        #expect(used(.usual, cause: node.arrival(from: 1, isStreamed: true)) == ["TCP"])
        #expect(used(.alsoTCP) == ["UDP", "TCP"])
        #expect(used(.repeatOverTCP) == ["TCP"])
        #expect(used(.alsoTCPIfCauseWasStreamed, cause: node.arrival(from: 2)) == ["UDP"])
        #expect(used(.alsoTCPIfCauseWasStreamed, cause: node.arrival(from: 2, isStreamed: true)) == ["UDP", "TCP"])
    }

    @Test mutating func `while UDP is blocked, a ping uses both transports until a reply comes by UDP`() {
        for _ in 0..<StreamedEndpoints.proofs {
            node.wait(StreamedEndpoints.proofSpacingMilliseconds)
            _ = transport.noteStream(from: PartFixture.address(1), isTimelyReply: true, now: node.now)
        }
        #expect(used(.usual) == ["TCP", "UDP"])
        #expect(used(.repeatOverTCP) == [])
        #expect(used(.onlyUDP) == ["UDP"])
        _ = transport.noteDatagram(.nack(sequence: 1), from: PartFixture.address(1))
        #expect(used(.usual) == ["UDP"])
    }
}
