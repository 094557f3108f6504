import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

/// Which peers a thread connects to, which of two connections is kept, and what happens when one closes.
@Suite struct LinkRulesTests {
    private static let start = Instant(nanoseconds: 1_000_000_000)

    private func at(_ milliseconds: UInt64) -> Instant { Self.start.advanced(byMilliseconds: milliseconds) }

    private func nodeGeneration(_ number: UInt32, generation: UInt64 = 1) -> NodeGeneration {
        NodeGeneration(node: NodeID(high: 0, low: UInt64(number)), generation: generation)
    }

    private func topology(
        _ numbers: [UInt32],
        own: UInt32 = 1,
        more: [Topology.Peer] = [],
        version: ClusterVersion = .oldest
    ) -> Topology {
        Topology(
            version: 1,
            own: PeerNumber(own),
            ringHash: 0,
            peers: numbers.map {
                Topology.Peer(
                    number: PeerNumber($0),
                    nodeGeneration: nodeGeneration($0),
                    name: "n\($0)",
                    cluster: Endpoint(.v4($0), port: 1)
                )
            } + more,
            primaries: [],
            epochs: [],
            ownerCount: 1,
            desired: [],
            clusterVersion: version
        )
    }

    private func hello(_ number: UInt32, generation: UInt64 = 1, cluster: String = "c") -> Hello {
        let nodeGeneration = self.nodeGeneration(number, generation: generation)
        return Hello(
            clusterName: cluster,
            node: nodeGeneration.node,
            generation: nodeGeneration.generation,
            lane: .control,
            worker: 0
        )
    }

    @Test func `each step of the handshake with a relay has its own timeout`() {
        var rules = calling([2])
        rules.relayAnswered(20, now: at(1100))
        #expect(rules.overdue(at(1100)).isEmpty)
        #expect(rules.overdue(at(1100 + LinkRules.relayedAttemptMilliseconds)) == [20])
    }

    /// A thread of member 1 that has connected to the others. Each link id is 10 times the member's number.
    private func calling(_ numbers: [UInt32]) -> LinkRules {
        var rules = LinkRules(clusterName: "c")
        _ = rules.adopt(topology([1] + numbers), now: at(0))
        #expect(rules.due(at(0)).map(\.number.value) == numbers)
        for peer in topology(numbers).peers { rules.called(peer, as: peer.number.value * 10, now: at(0)) }
        return rules
    }

    private func connected(_ number: UInt32) -> LinkRules {
        var rules = calling([number])
        _ = rules.reached(number * 10, own: hello(1))
        let works = rules.greeted(number * 10, by: hello(number)) != nil
        #expect(works)
        return rules
    }

    /// Accepts an unshared connection, and returns the connections that it displaces.
    @discardableResult
    private func accept(_ rules: inout LinkRules, from number: UInt32, caller: UInt8, as link: UInt32) -> [UInt32]? {
        var said = hello(number)
        said.worker = caller
        let earlier = rules.displaced(by: said, from: PeerNumber(number), own: hello(1))
        _ = rules.accepted(said, from: PeerNumber(number), as: link, own: hello(1))
        return earlier
    }

    @Test func `a call names its addressee and the caller's address, and another node refuses it`() {
        var rules = calling([2])
        let call = rules.reached(20, own: hello(1))
        #expect(call.addressee == nodeGeneration(2).node && call.origin == Endpoint(.v4(1), port: 1))
        let receiver = LinkRules(clusterName: "c")
        #expect(receiver.displaced(by: call, from: PeerNumber(1), own: hello(2)) == [])
        #expect(receiver.displaced(by: call, from: PeerNumber(1), own: hello(3)) == nil)
    }

    @Test func `finalization closes the links to an older program, and admits no new one`() {
        var old = hello(2)
        old.versions = 19...19
        var rules = calling([2, 3])
        #expect(rules.reached(20, own: hello(1)).versions == 19...20)
        _ = rules.reached(30, own: hello(1))
        #expect(rules.greeted(20, by: old) != nil)
        #expect(rules.greeted(30, by: hello(3)) != nil)
        #expect(rules.adopt(topology([1, 2, 3], version: .newest), now: at(1)) == [20])
        #expect(rules.displaced(by: old, from: PeerNumber(2), own: hello(1)) == nil)
        _ = rules.ended(20, now: at(1))
        for peer in rules.due(at(100)) { rules.called(peer, as: 21, now: at(100)) }
        #expect(rules.reached(21, own: hello(1)).versions == 20...20)
        #expect(rules.greeted(21, by: old) == nil)
    }

    @Test func `every member is called once, but not this node`() {
        var rules = calling([2, 3])
        #expect(rules.due(at(1000)).isEmpty)
        #expect(rules.link(to: PeerNumber(2)) == nil, "nobody has answered")
    }

    @Test func `a connection works once the called node has identified itself`() {
        #expect(connected(2).link(to: PeerNumber(2)) == 20)
    }

    @Test func `a hello from another generation, node or cluster than the called one is refused`() {
        for stranger in [hello(2, generation: 2), hello(3), hello(2, cluster: "d")] {
            var rules = calling([2])
            _ = rules.reached(20, own: hello(1))
            let works = rules.greeted(20, by: stranger) != nil
            #expect(!works, "\(stranger)")
            #expect(rules.link(to: PeerNumber(2)) == nil)
        }
    }

    @Test func `a second hello, or one before the connection is established, is refused`() {
        for var rules in [calling([2]), connected(2)] {
            let works = rules.greeted(20, by: hello(2)) != nil
            #expect(!works)
        }
    }

    @Test func `a connection attempt times out, and another follows`() {
        var rules = calling([2])
        #expect(rules.overdue(at(LinkRules.attemptMilliseconds - 1)).isEmpty)
        let end = at(LinkRules.attemptMilliseconds)
        #expect(rules.nextDeadline <= end)
        #expect(rules.overdue(end) == [20])
        #expect(rules.ended(20, now: end) == [], "it never worked")
        #expect(rules.due(end).isEmpty)
        let again = end.advanced(byMilliseconds: LinkRules.retryMilliseconds)
        #expect(rules.nextDeadline <= again)
        #expect(rules.due(again).map(\.number.value) == [2])
    }

    @Test func `a node that accepts the connection in time gets longer for its hello`() {
        var rules = calling([2])
        _ = rules.reached(20, own: hello(1))
        #expect(rules.overdue(at(60_000)).isEmpty)
    }

    @Test func `closing an outgoing connection removes the route to the member`() {
        var rules = connected(2)
        #expect(rules.ended(20, now: at(5)) == [.connection(to: PeerNumber(2), isUp: false)])
        #expect(rules.link(to: PeerNumber(2)) == nil)
        #expect(rules.ended(20, now: at(6)) == [], "it ends once")
    }

    @Test func `closing a member's incoming connection reports an interruption and keeps the route`() {
        var rules = connected(2)
        #expect(accept(&rules, from: 2, caller: 0, as: 7) == [])
        #expect(rules.ended(7, now: at(5)) == [.interruption(from: PeerNumber(2))])
        #expect(rules.link(to: PeerNumber(2)) == 20)
    }

    @Test func `a thread's later connection ends its earlier one, and no other`() {
        var rules = connected(2)
        accept(&rules, from: 2, caller: 0, as: 7)
        accept(&rules, from: 3, caller: 0, as: 8)
        accept(&rules, from: 2, caller: 1, as: 9)
        #expect(accept(&rules, from: 2, caller: 0, as: 11) == [7])
    }

    @Test func `connections with members that are gone are to be closed`() {
        var rules = calling([2, 3])
        accept(&rules, from: 2, caller: 0, as: 7)
        #expect(rules.adopt(topology([1, 3]), now: at(0)) == [7, 20])
    }

    @Test func `a member that is gone may answer what it was asked, and is asked nothing more`() {
        var rules = connected(2)
        #expect(rules.adopt(topology([1]), now: at(10)).isEmpty)
        #expect(rules.link(to: PeerNumber(2)) == nil)
        let end = at(10 + LinkRules.farewellMilliseconds)
        #expect(rules.nextDeadline == end)
        #expect(rules.adopt(topology([1]), now: at(20)).isEmpty, "news does not prolong it")
        #expect(rules.overdue(at(20)).isEmpty)
        #expect(rules.overdue(end) == [20])
        #expect(rules.ended(20, now: end) == [.connection(to: PeerNumber(2), isUp: false)])
        #expect(rules.due(at(60_000)).isEmpty)
    }

    @Test func `a member that is back while its connection lingers is called anew at once`() {
        var rules = connected(2)
        #expect(rules.adopt(topology([1]), now: at(10)).isEmpty)
        #expect(rules.adopt(topology([1, 2]), now: at(20)) == [20])
        #expect(rules.ended(20, now: at(20)) == [.connection(to: PeerNumber(2), isUp: false)])
        #expect(rules.due(at(20 + LinkRules.retryMilliseconds)).map(\.number) == [PeerNumber(2)])
    }

    @Test func `a response made under a lease is sent only while the lease lasts`() {
        func areOutdated(now: UInt64, used: UInt64?, leaseUntil: UInt64) -> Bool {
            LinkRules.areAnswersOutdated(now: at(now), usedLeaseUntil: used.map(at), leaseUntil: at(leaseUntil))
        }
        #expect(!areOutdated(now: 900, used: 701, leaseUntil: 901), "it was renewed")
        #expect(areOutdated(now: 101, used: 101, leaseUntil: 101))
        #expect(!areOutdated(now: 900, used: nil, leaseUntil: 50), "nothing was answered under it")
        #expect(!areOutdated(now: 700, used: 701, leaseUntil: 0), "it was given up or voided after the request")
        #expect(areOutdated(now: 701, used: 701, leaseUntil: 0))
    }
}

// MARK: - Paired workers

extension LinkRulesTests {
    /// A worker of member 1 or 2 that manages its connections to the other as the shell does. Both use the same ids.
    private struct Side {
        var rules = LinkRules(clusterName: "c")
        var own: Hello
        let peer: Topology.Peer
        var changes: [LinkRules.Change] = []

        var other: PeerNumber { peer.number }
        var way: UInt32? { rules.link(to: other) }

        mutating func call(as link: UInt32) -> Hello {
            rules.called(peer, as: link, now: start)
            return rules.reached(link, own: own)
        }

        /// Returns the greeting, or nil if the connection is refused.
        mutating func take(_ hello: Hello, as link: UInt32) -> Hello? {
            guard let earlier = rules.displaced(by: hello, from: other, own: own) else { return nil }
            for number in earlier { end(number) }
            let accepted = rules.accepted(hello, from: other, as: link, own: own)
            changes += accepted.changes
            return accepted.greeting
        }

        mutating func hear(_ greeting: Hello?, on link: UInt32) {
            guard let greeting, let news = rules.greeted(link, by: greeting) else { return end(link) }
            changes += news
        }

        mutating func end(_ link: UInt32) { changes += rules.ended(link, now: start) }

        var beginning: [LinkRules.Change] { [.interruption(from: other), .connection(to: other, isUp: true)] }
        var ending: [LinkRules.Change] { [.connection(to: other, isUp: false), .interruption(from: other)] }
    }

    private func side(_ number: UInt32, worker: UInt8 = 3) -> Side {
        var side = Side(own: hello(number), peer: topology([3 - number]).peers[0])
        (side.own.lane, side.own.worker) = (.data, worker)
        _ = side.rules.adopt(topology([1, 2], own: number), now: at(0))
        return side
    }

    private func connect(_ caller: inout Side, _ called: inout Side, as link: UInt32) {
        caller.hear(called.take(caller.call(as: link), as: link), on: link)
    }

    @Test(arguments: [1, 2] as [UInt32])
    func `paired workers ask and answer on one connection, whoever called, and lose both with it`(_ number: UInt32) {
        var (caller, called) = (side(number), side(3 - number))
        connect(&caller, &called, as: 7)
        for var side in [caller, called] {
            #expect(side.way == 7)
            #expect(side.rules.link(from: side.other, caller: 3) == 7)
            #expect(side.rules.carriesAnswers(7))
            #expect(side.rules.due(at(1000)).isEmpty)
            side.end(7)
            #expect(side.changes == side.beginning + side.ending)
            #expect(side.rules.due(at(1000)).map(\.number) == [side.other])
        }
    }

    @Test(arguments: [false, true])
    func `paired workers that call at once keep the call of the lesser node, however late the other comes`(isLate: Bool)
    {
        var (lesser, greater) = (side(1), side(2))
        let (kept, vain) = (lesser.call(as: 7), greater.call(as: 8))
        if !isLate { #expect(lesser.take(vain, as: 8) == nil) }
        lesser.hear(greater.take(kept, as: 7), on: 7)
        if isLate { #expect(lesser.take(vain, as: 8) == nil) }
        for side in [lesser, greater] {
            #expect(side.way == 7)
            #expect(side.changes == side.beginning, "nothing that worked has ended")
        }
    }

    @Test func `a call that has reached nobody gives way to the paired worker's`() {
        var (lesser, greater) = (side(1), side(2))
        lesser.rules.called(lesser.peer, as: 7, now: at(0))
        connect(&greater, &lesser, as: 8)
        #expect(lesser.way == 8 && greater.way == 8)
    }

    @Test(arguments: [1, 2] as [UInt32], [false, true])
    func `a paired worker that has given a connection up is not kept waiting by the other's half`(
        _ number: UInt32,
        hadCalled: Bool
    ) {
        var (impatient, unaware) = (side(number), side(3 - number))
        if hadCalled { connect(&impatient, &unaware, as: 7) } else { connect(&unaware, &impatient, as: 7) }
        impatient.end(7)
        connect(&impatient, &unaware, as: 8)
        #expect(impatient.way == 8 && unaware.way == 8)
        #expect(unaware.changes == unaware.beginning + unaware.ending + unaware.beginning)
    }

    @Test func `a call for another generation at this address displaces nothing`() {
        var (caller, called) = (side(1), side(2))
        connect(&caller, &called, as: 7)
        var stray = caller.own
        stray.sharing = Hello.Sharing(serial: 99, addressee: nodeGeneration(2, generation: 0))
        #expect(called.take(stray, as: 8) == nil)
        #expect(called.way == 7)
    }

    @Test func `workers of different numbers share nothing`() {
        var (caller, called) = (side(1, worker: 3), side(2, worker: 1))
        connect(&caller, &called, as: 7)
        #expect(caller.way == 7 && !caller.rules.carriesAnswers(7))
        #expect(called.way == nil && called.rules.carriesAnswers(7))
    }

    @Test func `with a node that knows nothing of sharing there is a connection for each direction`() {
        var new = side(1)
        let old = side(2).own
        _ = new.call(as: 7)
        var expected = new.own
        expected.versions = 19...20
        #expect(new.take(old, as: 8) == expected)
        new.hear(old, on: 7)
        #expect(new.way == 7 && new.rules.link(from: new.other, caller: 3) == 8)
    }

    @Test func `a later generation ends the connection with the earlier one, whether it calls or is heard of first`() {
        var (caller, called) = (side(2), side(1))
        connect(&caller, &called, as: 7)
        caller.own.generation = 2
        #expect(called.rules.displaced(by: caller.call(as: 8), from: PeerNumber(3), own: called.own) == [7])
        #expect(called.rules.adopt(topology([1]), now: at(0)).isEmpty, "it lingers")
        let later = Topology.Peer(
            number: PeerNumber(3),
            nodeGeneration: caller.own.nodeGeneration,
            name: "n2",
            cluster: called.peer.cluster
        )
        #expect(called.rules.adopt(topology([1], more: [later]), now: at(0)) == [7])
    }

    @Test func `a paired worker that is gone may answer on the connection that it opened`() {
        var (caller, called) = (side(2), side(1))
        connect(&caller, &called, as: 7)
        #expect(called.rules.adopt(topology([1]), now: at(0)).isEmpty)
        #expect(called.way == nil)
        #expect(called.rules.overdue(at(LinkRules.farewellMilliseconds)) == [7])
    }
}
