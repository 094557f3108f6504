import ClusterCore
import Testing

@testable import Membership

@Suite struct GossipQueueTests {
    private var node = PartFixture(others: 40)
    private var queue: GossipQueue
    private let subject = PartFixture.id(1)

    init() { queue = GossipQueue(MembershipConfiguration(), now: node.now) }

    @Test mutating func `an update goes to three members in each round, until its transmissions are used up`() {
        queue.add(subject, accuser: nil, view: node.view, now: node.now)
        var counts: [Int] = []
        for _ in 0..<4 {
            node.wait(100)
            queue.advance(to: node.now, view: node.view, using: &node.numbers, output: &node.output)
            counts.append(node.take().messages.count)
        }
        #expect(counts == [3, 3, 3, 0])
        #expect(queue.nextDeadline == .distantFuture)
    }

    @Test mutating func `only useful accusations are queued, and a refutation replaces them`() {
        node.change(1) { $0.liveness = .suspect }
        for accuser in (2...5).map(PartFixture.id) {
            _ = node.view.addAccuser(accuser, at: 0)
            queue.add(subject, accuser: accuser, view: node.view, now: node.now)
        }
        #expect(queue.items.map(\.accuser) == (2...4).map(PartFixture.id))
        node.change(1) { ($0.liveness, $0.incarnation) = (.alive, 1) }
        queue.add(subject, accuser: nil, view: node.view, now: node.now)
        #expect(queue.items.map(\.accuser) == [nil])
    }

    @Test mutating func `an agreement drops old updates only if the hash has been stable`() {
        queue.add(subject, accuser: nil, view: node.view, now: node.now)
        node.wait(1000)
        queue.noteOwnHash(7, now: node.now)
        queue.noteAgreement(now: node.now)
        #expect(queue.items.count == 1)
        node.wait(1000)
        queue.noteAgreement(now: node.now)
        #expect(queue.items.isEmpty)
    }
}
