import ClusterCore
import Leases
import Raft
import Testing

/// Voter 1 of five, which measures the silence of node 9.
private struct Voter {
    static let nodeGeneration = NodeGeneration(node: id(9), generation: 3)

    private var now = Instant(nanoseconds: 1 << 40)
    var voters = VoterLists((1...5).map(id))
    var watch: SilenceWatch

    init(rules: ClusterRules = .all) {
        watch = SilenceWatch(own: Self.id(1), LeaseConfiguration(), rules: rules, now: now)
        watch.meet(Self.nodeGeneration)
    }

    static func id(_ number: UInt64) -> NodeID { NodeID(high: 0, low: number) }

    var silence: UInt64 { watch.silenceMilliseconds(of: Self.nodeGeneration) }

    /// Each tick comes `interval` milliseconds after the previous one, with a message from each voter in `hearing`.
    mutating func tick(_ count: Int, interval: UInt64 = 60, hearing: [UInt64] = [2, 3], leader: UInt64? = nil) {
        for _ in 0..<count {
            now = now.advanced(byMilliseconds: interval)
            for number in hearing { watch.hear(Self.id(number), now: now) }
            watch.advance(to: now, voters: voters, leader: leader.map(Self.id))
        }
    }
}

@Suite struct SilenceWatchTests {
    @Test(arguments: [60, 120] as [UInt64])
    func `a voter that hears a quorum counts all time, also without a leader`(interval: UInt64) {
        var voter = Voter()
        voter.tick(10, interval: interval)
        #expect(voter.silence == 10 * interval)
    }

    @Test func `a pause counts as one step, and the silence before it is kept`() {
        var voter = Voter()
        voter.tick(3)
        voter.tick(1, interval: 1000)
        #expect(voter.silence == 180 + 120)
    }

    @Test func `a voter that is always late reaches the default delay in five ticks`() {
        var voter = Voter()
        voter.tick(5, interval: 900)
        #expect(voter.silence == LeaseConfiguration().fenceDelayMilliseconds)
    }

    @Test func `counting stops when the quorum is overdue and continues when it returns`() {
        var voter = Voter()
        voter.tick(1)
        voter.tick(50, hearing: [2])
        #expect(voter.silence == 300)
        voter.tick(1)
        #expect(voter.silence == 360)
    }

    @Test func `another voter that leads stands for a quorum while it is heard`() {
        var voter = Voter()
        voter.tick(10, hearing: [2], leader: 1)
        voter.tick(10, hearing: [2], leader: 3)
        #expect(voter.silence == 0)
        voter.tick(10, hearing: [2], leader: 2)
        #expect(voter.silence == 600)
    }

    @Test func `a sole voter counts, and a node without a vote does not`() {
        var voter = Voter()
        voter.voters = VoterLists([Voter.id(1)])
        voter.tick(2, hearing: [])
        #expect(voter.silence == 120)
        voter.voters = VoterLists([Voter.id(2)])
        voter.tick(2, leader: 2)
        #expect(voter.silence == 120)
    }

    @Test func `silence ends when the node is reached or has a new generation`() {
        var voter = Voter()
        voter.tick(2)
        voter.watch.meet(Voter.nodeGeneration)
        #expect(voter.silence == 120)
        voter.watch.noteReached(Voter.nodeGeneration)
        voter.tick(1)
        #expect(voter.silence == 60)
        voter.watch.meet(NodeGeneration(node: Voter.nodeGeneration.node, generation: 4))
        #expect(voter.silence == 0)
    }

    @Test func `without the rule all elapsed time counts`() {
        var voter = Voter(rules: .without(\.discountsVoterPauses))
        voter.tick(1, interval: 1000, hearing: [])
        #expect(voter.silence == 1000)
    }
}
