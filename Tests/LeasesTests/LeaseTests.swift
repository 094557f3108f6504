import ClusterCore
import Leases
import Raft
import SliceTable
import TestSupport
import Testing

@Suite struct `Leases` {
    private let start = Instant(nanoseconds: 1 << 40)
    private let configuration = LeaseConfiguration()
    private let nodeGeneration = NodeGeneration(node: NodeID(high: 1, low: 9), generation: 3)

    private func ids(_ numbers: UInt64...) -> [NodeID] { numbers.map { NodeID(high: 0, low: $0) } }
    private func later(_ milliseconds: UInt64) -> Instant { start.advanced(byMilliseconds: milliseconds) }

    @Test func `a lease counts from the sending of the ping that a majority answered`() {
        var lease = ServingLease(configuration)
        let voters = VoterLists(ids(1, 2, 3))
        let first = lease.ping(now: start)
        lease.receive(first, from: ids(1)[0], naming: voters)
        #expect(lease.validUntil(voters) == nil)
        let second = lease.ping(now: later(200))
        lease.receive(second, from: ids(1)[0], naming: voters)
        lease.receive(first, from: ids(2)[0], naming: voters)
        #expect(lease.validUntil(voters) == later(700))
        lease.receive(second, from: ids(3)[0], naming: voters)
        #expect(lease.validUntil(voters) == later(900))
        // A late response does not shorten the lease, and a response to an unknown ping does not extend it.
        lease.receive(first, from: ids(3)[0], naming: voters)
        lease.receive(99, from: ids(2)[0], naming: voters)
        #expect(lease.validUntil(voters) == later(900))
    }

    /// Otherwise a node that is partitioned together with the former sole voter would serve forever.
    @Test func `lists that a voter names count, though the node has not heard of them`() {
        var lease = ServingLease(configuration)
        let old = VoterLists(ids(1))
        let joint = VoterLists(ids(1), next: ids(2, 3, 4))
        let ping = lease.ping(now: start)
        lease.receive(ping, from: ids(1)[0], naming: old)
        #expect(lease.validUntil(old) == later(700))
        let next = lease.ping(now: later(10))
        lease.receive(next, from: ids(1)[0], naming: joint)
        #expect(lease.validUntil(old) == nil)
        for voter in ids(2, 3) { lease.receive(next, from: voter, naming: joint) }
        #expect(lease.validUntil(old) == later(710))
    }

    @Test func `new voters decide alone once no lease rests on the old ones alone`() {
        let own = ids(1)[0]
        let (old, joint) = (VoterLists([own]), VoterLists([own], next: ids(1, 2, 3)))
        let table = SliceTable(sliceCount: 1)
        func end(_ leaseVoter: LeaseVoter, _ lists: VoterLists) -> Instant {
            leaseVoter.changeEnd(lists, of: own, committed: later(300), configuration)
        }
        func expiry(after milliseconds: UInt64) -> Instant { later(milliseconds + configuration.expiryMilliseconds) }
        // The sole voter knows which nodes it has answered, but only since it started.
        var leaseVoter = LeaseVoter(started: later(20))
        #expect(end(leaseVoter, joint) == expiry(after: 20))
        leaseVoter = LeaseVoter(started: start, isNew: true)
        #expect(end(leaseVoter, joint) == later(300))
        // A lease from a response that named the new voters also needed their quorum.
        func answer(_ milliseconds: UInt64, naming lists: VoterLists) {
            let isAnswered = leaseVoter.answer(nodeGeneration, table, naming: lists, now: later(milliseconds))
            #expect(isAnswered)
        }
        answer(100, naming: joint)
        #expect(end(leaseVoter, joint) == later(300))
        answer(110, naming: old)
        answer(120, naming: joint)
        answer(130, naming: joint)
        #expect(end(leaseVoter, joint) == expiry(after: 110))
        // A response that named other new voters did not need these.
        #expect(end(leaseVoter, VoterLists([own], next: ids(1, 2, 4))) == expiry(after: 130))
        // With several old voters, the others can grant leases without this one.
        #expect(end(leaseVoter, VoterLists(ids(1, 2, 3), next: ids(1, 2, 4))) == expiry(after: 300))
    }

    @Test func `a voter answers no generation whose end is in its log`() throws {
        var leaseVoter = LeaseVoter(started: start)
        var table = SliceTable(sliceCount: 1)
        var buffer = ByteBuffer()
        TableEntry.end(nodeGeneration, isOver: false, reassignments: []).encode(into: &buffer)
        let end = LogEntry(term: 2, content: .command(buffer.array()))
        func answers(_ nodeGeneration: NodeGeneration, at milliseconds: UInt64) -> Bool {
            leaseVoter.answer(
                nodeGeneration,
                table,
                naming: VoterLists([nodeGeneration.node]),
                now: later(milliseconds)
            )
        }
        #expect(leaseVoter.silenceMilliseconds(of: nodeGeneration, now: later(5)) == 5)
        #expect(answers(nodeGeneration, at: 100))
        #expect(leaseVoter.silenceMilliseconds(of: nodeGeneration, now: later(150)) == 50)
        leaseVoter.note(LogSegment(previousIndex: 6, previousTerm: 2, entries: [end]))
        #expect(!answers(nodeGeneration, at: 200) && leaseVoter.isEnding(nodeGeneration))
        let following = NodeGeneration(node: nodeGeneration.node, generation: 4)
        #expect(!leaseVoter.isEnding(following))
        // Another leader's entry replaces the fencing entry, so the generation continues.
        leaseVoter.note(
            LogSegment(previousIndex: 6, previousTerm: 2, entries: [LogEntry(term: 3, content: .leaderStart)])
        )
        #expect(answers(nodeGeneration, at: 300))
        // Once the entry is applied, the table records the fencing.
        var changed: [Int] = []
        table.apply(.end(nodeGeneration, isOver: false, reassignments: []), at: 8, changed: &changed)
        leaseVoter.forgetEnds(through: 8)
        #expect(!answers(nodeGeneration, at: 400) && answers(following, at: 400))
        // A generation is refused once a later one has been answered.
        table = SliceTable(sliceCount: 1)
        #expect(!answers(nodeGeneration, at: 500))
    }

    @Test func `an ended generation is over when the last lease of some majority has run out`() {
        let voters = VoterLists(ids(1, 2, 3))
        let expiry = configuration.expiryMilliseconds
        #expect(expiry == 833)
        // The lease is measured by a clock that is a twelfth slow, the wait by one that is a twelfth fast.
        #expect(expiry * 11 > configuration.leaseMilliseconds * 13)
        var watch = EndWatch(configuration)
        watch.note(nodeGeneration, silenceMilliseconds: 700, at: ids(1)[0], now: later(1000))
        #expect(watch.isOver(nodeGeneration, voters) == nil)
        watch.noteCommitted(nodeGeneration, now: later(1000))
        // The other voters have not reported, so their silence counts from the commit.
        #expect(watch.isOver(nodeGeneration, voters) == later(1000 + expiry))
        watch.note(nodeGeneration, silenceMilliseconds: 600, at: ids(2)[0], now: later(1010))
        #expect(watch.isOver(nodeGeneration, voters) == later(410 + expiry))
        watch.note(nodeGeneration, silenceMilliseconds: 0, at: ids(3)[0], now: later(1020))
        #expect(watch.isOver(nodeGeneration, voters) == later(410 + expiry))
        // A repeated report that arrives later does not postpone the result.
        watch.note(nodeGeneration, silenceMilliseconds: 690, at: ids(2)[0], now: later(1200))
        #expect(watch.isOver(nodeGeneration, voters) == later(410 + expiry))
        // During a change of voters, both lists count.
        #expect(watch.isOver(nodeGeneration, VoterLists(ids(1, 2, 3), next: ids(3))) == later(1000 + expiry))
        watch.note(nodeGeneration, silenceMilliseconds: .max, at: ids(1)[0], now: later(1200))
        watch.note(nodeGeneration, silenceMilliseconds: .max, at: ids(2)[0], now: later(1200))
        #expect(watch.isOver(nodeGeneration, voters) == later(1000))
        watch.forget(nodeGeneration)
        #expect(watch.isOver(nodeGeneration, voters) == nil)
    }

    @Test(.slow) func `no generation serves that a leader takes for over`() {
        var leaseCount = 0
        for seed in 1...60 as ClosedRange<UInt64> {
            var walk = LeaseWalk(seed: seed)
            let harm = walk.run()
            #expect(harm == nil, "seed \(seed)")
            leaseCount += walk.leaseCount
        }
        #expect(leaseCount > 1000)
    }

    @Test(.slow, arguments: LeaseWalk.Lack.allCases)
    func `without a rule one does`(lack: LeaseWalk.Lack) {
        for seed in 1...300 as ClosedRange<UInt64> {
            var walk = LeaseWalk(seed: seed, lack: lack)
            if let harm = walk.run() {
                print("without \(lack), seed \(seed): \(harm)")
                return
            }
        }
        Issue.record("the lack of \(lack) is not noticed")
    }
}
