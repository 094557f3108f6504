import ClusterCore
import Testing

@testable import Membership

@Suite struct DirectUpdatesTests {
    private var node = PartFixture(others: 3)
    private var updates = DirectUpdates(MembershipConfiguration())

    private mutating func announce(includingDown: Bool = false) {
        updates.add(node.view.own.id, includingDown: includingDown, view: node.view, now: node.now)
    }

    private mutating func flush(after milliseconds: UInt64 = 0) -> [MembershipOutput.Message] {
        node.wait(milliseconds)
        updates.flush(view: node.view, now: node.now, using: &node.numbers, output: &node.output)
        return node.take().messages
    }

    @Test mutating func `an update is repeated until it is acknowledged, eight times at most`() throws {
        announce()
        let first = flush()
        #expect(first.map(\.target) == (1...3).map(PartFixture.id))
        updates.receiveAcknowledgement(try #require(first[0].number), from: PartFixture.id(1))
        #expect(flush(after: 49).isEmpty)
        for _ in 2...8 { #expect(flush(after: 50).map(\.target) == (2...3).map(PartFixture.id)) }
        #expect(flush(after: 50).isEmpty)
        #expect(updates.isEmpty)
    }

    @Test mutating func `an acknowledgement does not cover a later change of the record`() throws {
        announce()
        let sequence = try #require(flush().first?.number)
        announce()
        updates.receiveAcknowledgement(sequence, from: PartFixture.id(1))
        #expect(flush().count == 3)
    }

    @Test mutating func `a down member is sent updates only on request`() {
        announce()
        updates.note(node.change(2) { $0.liveness = .down })
        #expect(flush().map(\.target) == [1, 3].map(PartFixture.id))
        announce(includingDown: true)
        #expect(flush().count == 3)
    }
}
