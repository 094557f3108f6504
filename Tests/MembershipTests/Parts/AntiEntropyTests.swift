import ClusterCore
import Testing

@testable import Membership

@Suite struct AntiEntropyTests {
    private var node = PartFixture(others: 3)
    private var part: AntiEntropy

    init() {
        var configuration = MembershipConfiguration()
        configuration.pullAnswersBurst = 1
        part = AntiEntropy(configuration, now: node.now)
        part.start(now: node.now, using: &node.numbers)
    }

    /// Returns whether the hash causes a pull.
    private mutating func pulls(_ hash: UInt64, from number: Int = 1) -> Bool {
        _ = part.compare(
            hash,
            with: PartFixture.id(number),
            at: PartFixture.address(number),
            view: node.view,
            now: node.now,
            output: &node.output
        )
        return !node.take().messages.isEmpty
    }

    private mutating func answerJoiner() -> MembershipOutput.Message? {
        _ = part.answerPull(
            nonce: 5,
            theirs: (0, []),
            from: PartFixture.id(9),
            at: PartFixture.address(9),
            view: node.view,
            now: node.now,
            using: &node.numbers,
            output: &node.output
        )
        return node.take().messages.first
    }

    private mutating func advance(_ milliseconds: UInt64) -> (probe: NodeID?, effects: [MembershipEffect]) {
        node.wait(milliseconds)
        let probe = part.advance(to: node.now, view: node.view, using: &node.numbers, output: &node.output)
        return (probe, node.take().effects)
    }

    @Test mutating func `a different hash is pulled at once, and the same difference once per second`() {
        var results = [pulls(node.view.hash), pulls(0), pulls(7)]
        node.wait(999)
        results.append(pulls(7))
        node.wait(1)
        results.append(pulls(7))
        #expect(results == [false, false, true, false, true])
    }

    @Test mutating func `a member that has restarted is pulled again at once`() {
        _ = pulls(7)
        part.note(node.change(1) { $0.generation += 1 }, now: node.now)
        #expect(pulls(7) == true)
    }

    @Test mutating func `beyond the rate limit a joining node is redirected`() throws {
        #expect(answerJoiner()?.entries.count == 4)
        let redirect = answerJoiner()
        #expect(redirect?.body == .state(nonce: 5, part: 0, parts: 0, hash: node.view.hash))
        #expect(redirect?.entries.count == 1)
    }

    @Test mutating func `a join ends when two members agree, and a second member is asked if necessary`() {
        part.awaitConvergence(now: node.now)
        _ = pulls(node.view.hash, from: 1)
        let first = advance(200)
        #expect(first.effects == [] && [2, 3].map(PartFixture.id).contains { $0 == first.probe })
        _ = pulls(node.view.hash, from: 2)
        #expect(advance(200).effects == [.joinedExisting])
    }

    @Test mutating func `a join ends after five seconds without an agreement`() {
        part.awaitConvergence(now: node.now)
        #expect(advance(4999).effects == [])
        #expect(advance(1).effects == [.joinedExisting])
    }
}
