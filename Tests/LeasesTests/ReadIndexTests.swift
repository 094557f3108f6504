import ClusterCore
import Leases
import Raft
import Testing

@Suite struct ReadIndexTests {
    private let now = Instant(nanoseconds: 1 << 40)
    private let nodes = (1...5).map { NodeID(high: 0, low: $0) }
    private var three: VoterLists { VoterLists(Array(nodes.prefix(3))) }

    /// A request, followed by a ping that these nodes have answered with these last log indices.
    private func asked(_ answers: [Int: UInt64]) -> ReadIndex<String> {
        var index = ReadIndex<String>()
        index.add("read")
        index.notePing(1, now: now)
        for (node, lastIndex) in answers { index.receive(1, from: nodes[node], lastIndex: lastIndex) }
        return index
    }

    @Test func `a request needs a quorum`() {
        var index = asked([0: 7, 3: 7])
        #expect(index.takeConfirmed(appliedIndex: 7, voters: three).isEmpty)
        index.receive(1, from: nodes[2], lastIndex: 6)
        #expect(index.takeConfirmed(appliedIndex: 7, voters: three) == ["read"])
        #expect(index.isEmpty)
    }

    @Test func `an entry that a voter has stored must be applied first`() {
        var index = asked([0: 7, 1: 8])
        #expect(index.takeConfirmed(appliedIndex: 7, voters: three).isEmpty)
        #expect(index.takeConfirmed(appliedIndex: 8, voters: three) == ["read"])
    }

    @Test func `a change of voters needs a quorum of both lists`() {
        let joint = VoterLists(three.current, next: Array(nodes.suffix(3)))
        var index = asked([0: 7, 2: 7])
        #expect(index.takeConfirmed(appliedIndex: 7, voters: joint).isEmpty)
        index.receive(1, from: nodes[4], lastIndex: 7)
        #expect(index.takeConfirmed(appliedIndex: 7, voters: joint) == ["read"])
    }

    @Test func `answers to a ping from before a request do not confirm it`() {
        var index = asked([:])
        index.add("later")
        for node in nodes.prefix(3) { index.receive(1, from: node, lastIndex: 7) }
        #expect(index.takeConfirmed(appliedIndex: 7, voters: three) == ["read"])
        #expect(index.nextPing.map { $0 <= now } == true)
    }

    @Test func `an unconfirmed request is dropped in the end`() {
        var index = asked([:])
        for ping in 2...ReadIndex<String>.pingsMax + 1 { index.notePing(ping, now: now) }
        #expect(index.isEmpty)
    }
}
