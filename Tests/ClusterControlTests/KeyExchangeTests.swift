import ClusterCore
import Encryption
import Testing

@testable import ClusterControl

/// How a change of the cluster keys spreads from one node to all.
@Suite struct KeyExchangeTests {
    private var random = Xoshiro256(seed: 5)
    private let first: ClusterKey
    private let second: ClusterKey
    private var node = KeyExchange()

    init() {
        first = ClusterKey(using: &random)
        second = ClusterKey(using: &random)
        node.begin(with: KeyRing(first))
    }

    /// A view of this node with its current keys, and of another member that has reported `other`.
    private func view(_ other: [ClusterKeyID]?, isLiving: Bool = true) -> KeyRingView {
        let own = node.ring?.ids ?? []
        return KeyRingView(
            keys: own,
            members: [
                KeyRingView.Member(name: "n1", isLiving: true, keys: own),
                KeyRingView.Member(name: "n2", isLiving: isLiving, keys: other),
            ]
        )
    }

    @Test mutating func `a key is in use when it is on disk`() throws {
        let ring = try #require(try node.change(.install(second), view(nil)))
        #expect(ring[second.id] != nil)
        #expect(node.ring?[second.id] == nil)
        let isNew = [node.stored(ring), node.stored(ring)]
        #expect(isNew == [true, false], "the second time it is in use already")
        #expect(node.ring?[second.id] != nil)
    }

    @Test mutating func `a second change keeps one that is being stored`() throws {
        let third = ClusterKey(using: &random)
        _ = try node.change(.install(second), view(nil))
        let ring = try #require(try node.change(.install(third), view(nil)))
        #expect(ring[second.id] != nil && ring[third.id] != nil)
    }

    @Test mutating func `a key that a living member lacks is not encrypted with, but by force`() throws {
        let installed = try #require(try node.change(.install(second), view(nil)))
        _ = node.stored(installed)
        let use = KeyRingChange.use(second.id, isForced: false)
        #expect(throws: AdminRefusal.self) { try node.change(use, view([first.id])) }
        var down = node
        #expect(try down.change(use, view([first.id], isLiving: false)) != nil)
        #expect(try node.change(.use(second.id, isForced: true), view([first.id]))?.active == second.id)
    }

    @Test mutating func `a key that somebody has nothing else than is not removed, but by force`() throws {
        for change in [.install(second), .use(second.id, isForced: true)] as [KeyRingChange] {
            let ring = try #require(try node.change(change, view(nil)))
            _ = node.stored(ring)
        }
        let removal = KeyRingChange.remove(first.id, isForced: false)
        #expect(throws: AdminRefusal.self) { try node.change(removal, view([first.id])) }
        var agreed = node
        #expect(try agreed.change(removal, view([second.id, first.id]))?[first.id] == nil)
        #expect(try node.change(.remove(first.id, isForced: true), view(nil))?[first.id] == nil)
    }

    @Test mutating func `a ring that says more is stored, and one that says less is answered`() throws {
        var other = KeyRing(first)
        try other.install(second)
        let peer = PeerNumber(2)
        let (toStore, knowsMore) = node.receive(other, from: peer)
        #expect(toStore == other)
        #expect(!knowsMore)
        #expect(node.keys(of: peer) == other.ids)
        _ = node.stored(other)
        let answer = node.receive(KeyRing(first), from: peer)
        #expect(answer.toStore == nil)
        #expect(answer.knowsMore)
    }

    @Test func `a cluster without a key takes none from others`() {
        var open = KeyExchange()
        let (toStore, knowsMore) = open.receive(KeyRing(first), from: PeerNumber(2))
        #expect(toStore == nil && !knowsMore)
        #expect(open.keys(of: PeerNumber(2)) == nil)
    }
}
