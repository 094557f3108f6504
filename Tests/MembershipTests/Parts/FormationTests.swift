import ClusterCore
import MembershipSimulation
import Testing

@testable import Membership

@Suite struct FormationTests {
    private var node = PartFixture(others: nil)
    private var formation: Formation
    private let other = PartFixture.record(1, lifecycle: .joining)

    /// The seeds are node 0 and node 1.
    init() {
        let contacts = SeedContacts(
            seeds: [0, 1].map(GossipSimulator.seed),
            remembered: [],
            own: node.view.own.cluster,
            limit: 8,
            firstNonce: 1,
            now: node.now
        )
        formation = Formation(MembershipConfiguration(), contacts: contacts, now: node.now)
    }

    private mutating func seek(after milliseconds: UInt64 = 0) -> Formation.Action? {
        node.wait(milliseconds)
        return formation.seek(view: node.view, now: node.now, using: &node.numbers, output: &node.output)
    }

    /// Replies to the first hello, as node 1 with the same seeds.
    private mutating func reply(_ edit: (inout GossipHello) -> Void = { _ in }) throws -> Formation.Action? {
        _ = seek()
        let nonce = try #require(node.take().messages.first?.number)
        var hello = formation.makeHello(nonce: nonce, seesReceiver: true, to: node.view.own.cluster, view: node.view)
        hello.record = other
        edit(&hello)
        let received = ReceivedHello(hello: hello, isReply: true, endpoint: other.cluster, isStreamed: false)
        return formation.receiveWhileSeeking(
            received,
            view: node.view,
            now: node.now,
            using: &node.numbers,
            output: &node.output
        )
    }

    @Test mutating func `a blank node waits for a silent seed, and also tries it over TCP`() {
        for _ in 0..<4 { #expect(seek(after: 5000) == nil) }
        #expect(node.take().messages.map(\.route) == [.usual, .usual, .alsoTCP, .alsoTCP])
        #expect(formation.forcedFounders(view: node.view, now: node.now) == [])
    }

    @Test mutating func `seeds that see each other with one list bootstrap`() throws {
        let action = try reply()
        #expect(action == .bootstrap(with: [other]))
    }

    @Test mutating func `a seed with another list does not count`() throws {
        let action = try reply { $0.seedListHash += 2 }
        #expect(action == nil)
        #expect(
            formation.status(view: node.view).contacts.map(\.answer) == [.itself, .seeking(name: "n1", agrees: false)]
        )
    }

    @Test mutating func `a member's reply starts a pull, and the node joins when all parts have arrived`() throws {
        _ = try reply { $0.joined = true }
        let nonce = try #require(node.take().messages.first?.number)
        #expect(formation.forcedFounders(view: node.view, now: node.now) == nil)
        let entries = [1, 2].map { GossipEntry.record(PartFixture.record($0), ageSeconds: 0) }
        let actions = [0, 0, 1].map { (part: Int) in
            let state = GossipMessage.state(nonce: nonce, part: UInt8(part), parts: 2, hash: 1)
            let datagram = GossipDatagram(
                clusterTag: 0,
                sender: other.id,
                senderGeneration: 1,
                target: nil,
                message: state,
                entries: [entries[part]]
            )
            return formation.receiveState(
                datagram,
                from: other.cluster,
                now: node.now,
                using: &node.numbers,
                output: &node.output
            )
        }
        #expect(actions == [nil, nil, .join(entries, from: other.id)])
    }

    @Test mutating func `an unanswered pull is given up after four tries`() throws {
        _ = try reply { $0.joined = true }
        for _ in 0..<4 { _ = seek(after: 250) }
        let pulls = node.take().messages.count { if case .pull = $0.body { true } else { false } }
        #expect(pulls == 4)
        #expect(formation.joinPeer == nil)
    }

    @Test func `only a refusal of this node's own hello stops it`() {
        let actions = [99, 1].map { (nonce: UInt32) in
            let refusal = GossipRefusal(nonce: nonce, reason: .forgotten, detail: "", holder: other.id)
            return formation.receiveRefusal(refusal, from: other.cluster, view: node.view)
        }
        #expect(actions == [nil, .stop(.forgotten)])
    }

    @Test(arguments: [7, 8] as [UInt64])
    mutating func `a member of another cluster that no seed names is a stranger`(clusterID: UInt64) {
        formation.setClusterID(7)
        let caller = PartFixture.record(5)
        var hello = formation.makeHello(nonce: 3, seesReceiver: false, to: caller.cluster, view: node.view)
        (hello.record, hello.joined) = (caller, true)
        let rejection = GossipAffiliation.Decision(
            subject: NodeGeneration(node: node.view.own.id, generation: 1),
            isAccepted: false
        )
        hello.affiliation = GossipAffiliation(clusterID: clusterID, namesReceiver: false, decision: rejection)
        let received = ReceivedHello(hello: hello, isReply: false, endpoint: caller.cluster, isStreamed: false)
        let passes = formation.screen(received, view: node.view, now: node.now, output: &node.output)
        #expect(passes == (clusterID == 7))
        #expect(formation.strangers(view: node.view, now: node.now).map(\.name) == (passes ? [] : ["n5"]))
    }
}
