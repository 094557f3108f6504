package import ClusterCore
package import PeerProtocol

// Which connections a thread of a node has with other members, and what their ends mean.
//
//   called ──its machine answers──▶ reached ──it says who it is──▶ works     opened by this thread: frames go out on it
//                                                                  works     opened by the member: answers go back on it
//
// Each thread has one connection for what it has to say to a member; so what two threads say to each other keeps its order,
// and what a connection takes with it can be told. *Paired workers*, the workers of the same number in two nodes, share
// one, whoever opened it: then the requests of one and its answers to the other are one packet. Other threads have one
// for each direction.
//
// Paired workers that call each other at once keep the call of the lesser node, as Erlang's nodes do. A paired worker
// that calls later has given up what there was, and its call takes the place of that; the serial in a hello tells a
// later call from a late one.
//
// The sockets are others': the node's event loops and the simulator's network say what became of a connection, which they
// number as they like, and do what is answered.

/// The rules of one thread's connections with other members.
package struct LinkRules: Sendable {
    /// How long after the end of a connection, or of an attempt, a member is called again; see `RedialSchedule`.
    package static let retryMilliseconds: UInt64 = 50
    static let announcementMilliseconds: UInt64 = 5
    /// Calls that begin in one event-loop iteration. With encryption each costs a key pair.
    static let callsPerTurnMax = 16
    /// How long an attempt may take to reach the member's machine. A write waits a third of that for a replica, so
    /// nobody who is further away could be one. The kernel by itself would call again after one second, three and
    /// seven, and find the way open long after a cut was over.
    package static let attemptMilliseconds: UInt64 = 300
    /// The same through a relay, which includes the handshake with it.
    static let relayedAttemptMilliseconds: UInt64 = 1000
    /// How long a member that is gone by gossip may still answer what it was asked: one that left in order has done with
    /// everything, and nobody need wonder whether a write took effect.
    package static let farewellMilliseconds: UInt64 = 300
    /// A node that pauses for this long may have missed that its lease was given up.
    package static let pauseMilliseconds: UInt64 = 50

    /// What the beginning or the end of a connection means.
    package enum Change: Hashable, Sendable {
        /// Frames can be sent to the member, or none before the next connection works.
        case connection(to: PeerNumber, isUp: Bool)
        /// What the member had to say may be lost.
        case interruption(from: PeerNumber)
    }

    private enum Stage: Sendable {
        case called(until: Instant)
        case reached
        case works
        /// The member is gone. Nothing more is sent to it.
        case lingers(until: Instant)

        /// When it is to be closed, if nothing happens.
        var end: Instant? {
            switch self {
            case .called(let until), .lingers(let until): until
            case .reached, .works: nil
            }
        }
    }

    private struct Link: Sendable {
        var peer: PeerNumber
        var nodeGeneration: NodeGeneration
        /// Which of the member's threads asks on it; nil where only this one does.
        var caller: UInt8?
        var stage: Stage
        /// Of the paired worker's hello; 0 where it is not shared.
        var serial: UInt64 = 0
        /// The newest cluster version that the member supports; nil until it has sent its hello.
        var supported: ClusterVersion?
        /// Whoever opened it.
        var isRelayed = false
        /// The member through which this thread has opened it.
        var relay: NodeID?
        /// Of the hello with which the member has opened it.
        var callSerial: UInt64 = 0
    }

    private let clusterName: String
    private let rules: ReplicationRules
    private let clusterRules: ClusterRules
    private var topology: Topology?
    private var links: [UInt32: Link] = [:]
    /// Those on which this thread asks, or is about to.
    private var outgoing: [PeerNumber: UInt32] = [:]
    /// Those on which threads of each member ask; usually one.
    private var incoming: [PeerNumber: [UInt32]] = [:]
    private var serial: UInt64 = 0
    private var redials: RedialSchedule
    /// See `PathFinder.relays`.
    private var relays: [NodeID: NodeID] = [:]
    /// Of this thread's last call.
    private var callSerial: UInt64 = 0
    /// When `overdue` or `due` may have something next, no later.
    package private(set) var nextDeadline = Instant.distantFuture

    package init(
        clusterName: String,
        isGateway: Bool = false,
        rules: ReplicationRules = .all,
        clusterRules: ClusterRules = .all
    ) {
        self.clusterRules = clusterRules
        self.clusterName = clusterName
        self.rules = rules
        redials = RedialSchedule(isGateway: isGateway)
    }

    // MARK: - Calling

    /// Follows the members.
    ///
    /// - Returns: connections with those that are gone, to be closed.
    package mutating func adopt(_ topology: Topology, now: Instant) -> [UInt32] {
        let old = exchange(&self.topology, with: topology)
        guard topology.peers != old?.peers || topology.clusterVersion != old?.clusterVersion else { return [] }
        redials.adopt(topology)
        var gone = links.filter { $0.value.supported.map { $0 < topology.clusterVersion } ?? false }.map(\.key)
        for (number, link) in links where topology.peer(link.peer) == nil && !gone.contains(number) {
            if topology.peers.contains(where: { isOutlived(link, by: $0.nodeGeneration) }) {
                gone.append(number)
                continue
            }
            switch link.stage {
            case .works where outgoing[link.peer] == number:
                links[number]?.stage = .lingers(until: now.advanced(byMilliseconds: Self.farewellMilliseconds))
            case .lingers: break
            case .called, .reached, .works: gone.append(number)
            }
        }
        // Nothing is sent on a connection that lingers, so a member that is back needs a new one at once.
        for (number, link) in links where topology.peer(link.peer) != nil && !gone.contains(number) {
            if case .lingers = link.stage { gone.append(number) }
        }
        refreshDeadline()
        return gone.sorted()
    }

    /// Follows the `PathFinder`.
    ///
    /// - Returns: the connections on paths that are given up, to be closed.
    package mutating func adopt(relays: [NodeID: NodeID]) -> [UInt32] {
        let old = exchange(&self.relays, with: relays)
        let outdated = links.filter { _, link in
            let relay = relays[link.nodeGeneration.node]
            guard relay != old[link.nodeGeneration.node] else { return false }
            // The member looks after the relayed connections that it has opened.
            return link.isRelayed ? link.relay != nil : relay != nil
        }
        return outdated.keys.sorted()
    }

    /// The member through which another one is to be called; nil to call it directly.
    package func relay(for peer: Topology.Peer) -> Topology.Peer? {
        relays[peer.nodeGeneration.node].flatMap { topology?.peer(withID: $0) }
    }

    /// Whether a call has not reached its member's machine. If it ends so, the path is suspect.
    package func isUnanswered(_ link: UInt32) -> Bool {
        if case .called = links[link]?.stage { true } else { false }
    }

    /// Whether the connection is with an earlier generation of that node. A process that goes on in another generation
    /// asks again what it had asked there: read after that, a write would take effect twice.
    private func isOutlived(_ link: Link, by nodeGeneration: NodeGeneration) -> Bool {
        link.nodeGeneration.node == nodeGeneration.node && link.nodeGeneration.generation < nodeGeneration.generation
            && rules.ignoresOldGenerations
    }

    /// Attempts that have taken too long, and connections to members that are gone for long enough, to be closed.
    package func overdue(_ now: Instant) -> [UInt32] {
        links.filter { link in link.value.stage.end.map { $0 <= now } ?? false }.keys.sorted()
    }

    /// Members that are to be called now.
    package mutating func due(_ now: Instant) -> [Topology.Peer] {
        let due = Array(unconnected.filter { redials[$0.number] <= now }.prefix(Self.callsPerTurnMax))
        for peer in due { redials.postpone(peer.number, hasFailed: false, now: now) }
        refreshDeadline()
        return due
    }

    private var unconnected: [Topology.Peer] {
        guard let topology else { return [] }
        return topology.peers.filter { $0.number != topology.own && outgoing[$0.number] == nil }
    }

    private mutating func refreshDeadline() {
        nextDeadline = .distantFuture
        for peer in unconnected { nextDeadline = min(nextDeadline, redials[peer.number]) }
        for link in links.values { nextDeadline = min(nextDeadline, link.stage.end ?? .distantFuture) }
    }

    // MARK: - What becomes of connections

    /// A member is being called.
    package mutating func called(_ peer: Topology.Peer, as link: UInt32, now: Instant) {
        let via = relay(for: peer)?.nodeGeneration.node
        let until = now.advanced(
            byMilliseconds: via == nil ? Self.attemptMilliseconds : Self.relayedAttemptMilliseconds
        )
        links[link] = Link(
            peer: peer.number,
            nodeGeneration: peer.nodeGeneration,
            caller: nil,
            stage: .called(until: until),
            isRelayed: via != nil,
            relay: via
        )
        outgoing[peer.number] = link
        nextDeadline = min(nextDeadline, until)
    }

    /// The member's machine has taken the call.
    ///
    /// - Parameter own: who this thread is.
    /// - Returns: what is to be said first.
    package mutating func reached(_ link: UInt32, own: Hello) -> Hello {
        links[link]?.stage = .reached
        var own = restricted(own)
        guard let nodeGeneration = links[link]?.nodeGeneration else { return own }
        own.addressee = nodeGeneration.node
        own.isRelayed = links[link]?.isRelayed ?? false
        if own.isRelayed || callSerial > 0 { callSerial += 1 }
        own.callSerial = callSerial
        own.origin = topology.flatMap { $0.peer($0.own)?.cluster }
        return own.lane == .data ? sharing(own, with: nodeGeneration) : own
    }

    private var clusterVersion: ClusterVersion { topology?.clusterVersion ?? .first }

    /// After finalization, a hello offers no protocol version from before it. A member offers none that only
    /// gateways may speak.
    private func restricted(_ own: Hello) -> Hello {
        var hello = own
        let newest = own.versions.upperBound
        let oldest = own.lane == .gateway ? Frame.oldestVersion : Frame.oldestMemberVersion
        hello.versions = min(max(oldest, clusterVersion.peerProtocol), newest)...newest
        return hello
    }

    private mutating func sharing(_ own: Hello, with addressee: NodeGeneration) -> Hello {
        serial += 1
        var hello = own
        hello.sharing = Hello.Sharing(serial: serial, addressee: addressee)
        return hello
    }

    /// The side that was called says who it is.
    ///
    /// - Returns: what it means that the connection works now; nil where it is to be closed.
    package mutating func greeted(_ link: UInt32, by hello: Hello) -> [Change]? {
        guard var called = links[link], case .reached = called.stage, hello.clusterName == clusterName,
            topology?.peer(called.peer)?.nodeGeneration == hello.nodeGeneration,
            hello.supportedVersion >= clusterVersion
        else { return nil }
        called.supported = hello.supportedVersion
        called.stage = .works
        if let sharing = hello.sharing { (called.caller, called.serial) = (hello.worker, sharing.serial) }
        links[link] = called
        redials.noteContact(with: called.peer)
        if called.caller != nil { incoming[called.peer, default: []].append(link) }
        return changes(of: link, isUp: true)
    }

    /// A thread of a member has opened a connection to this one.
    ///
    /// - Returns: nil where it is to be closed. Else earlier ones, to be closed before it is `accepted`. What was sent there must
    ///   not be read after what comes here: the member has given that up, and asked others, or asks again.
    package func displaced(by hello: Hello, from peer: PeerNumber, own: Hello) -> [UInt32]? {
        if let sharing = hello.sharing, sharing.addressee != own.nodeGeneration { return nil }
        // A call for the previous user of this address would displace the caller's working connection.
        if let addressee = hello.addressee, addressee != own.node, clusterRules.allowsAddressReuse {
            return nil
        }
        guard hello.supportedVersion >= clusterVersion else { return nil }
        var earlier = link(from: peer, caller: hello.worker)
        if let present = earlier.flatMap({ links[$0] }), hello.callSerial < present.callSerial,
            clusterRules.refusesLateCalls
        {
            return nil
        }
        if let serial = Self.serial(ofTwin: hello, own: own), let number = outgoing[peer], let present = links[number] {
            if case .reached = present.stage, own.node < hello.node { return nil }
            guard serial > present.serial else { return nil }
            earlier = number
        }
        return links.filter { $0.key == earlier || isOutlived($0.value, by: hello.nodeGeneration) }.keys.sorted()
    }

    private static func serial(ofTwin hello: Hello, own: Hello) -> UInt64? {
        hello.worker == own.worker ? hello.sharing?.serial : nil
    }

    /// Takes a member's connection, once those that it has `displaced` have ended.
    ///
    /// - Returns: what is to be said first, and what it means that the connection works.
    package mutating func accepted(
        _ hello: Hello,
        from peer: PeerNumber,
        as link: UInt32,
        own: Hello
    ) -> (greeting: Hello, changes: [Change]) {
        let serial = Self.serial(ofTwin: hello, own: own)
        links[link] = Link(
            peer: peer,
            nodeGeneration: hello.nodeGeneration,
            caller: hello.worker,
            stage: .works,
            serial: serial ?? 0,
            isRelayed: hello.isRelayed,
            callSerial: hello.callSerial
        )
        links[link]?.supported = hello.supportedVersion
        incoming[peer, default: []].append(link)
        redials.noteContact(with: peer)
        if serial == nil, outgoing[peer] == nil { nextDeadline = min(nextDeadline, redials[peer]) }
        let own = restricted(own)
        guard serial != nil else { return (own, changes(of: link, isUp: true)) }
        precondition(outgoing[peer] == nil, "two connections with a twin")
        outgoing[peer] = link
        return (sharing(own, with: hello.nodeGeneration), changes(of: link, isUp: true))
    }

    /// A connection has ended, whoever ended it. That means nothing to others where it never worked.
    package mutating func ended(_ link: UInt32, now: Instant) -> [Change] {
        let changes = changes(of: link, isUp: false)
        guard let ended = links.removeValue(forKey: link) else { return changes }
        incoming[ended.peer]?.removeAll { $0 == link }
        if incoming[ended.peer] == [] { incoming[ended.peer] = nil }
        guard outgoing[ended.peer] == link else { return changes }
        outgoing[ended.peer] = nil
        redials.postpone(ended.peer, hasFailed: changes.isEmpty, now: now)
        nextDeadline = min(nextDeadline, redials[ended.peer])
        return changes
    }

    private func changes(of number: UInt32, isUp: Bool) -> [Change] {
        guard let link = links[number] else { return [] }
        switch link.stage {
        case .called, .reached: return []
        case .works, .lingers: break
        }
        let heard: [Change] = link.caller == nil ? [] : [.interruption(from: link.peer)]
        let said: [Change] = outgoing[link.peer] == number ? [.connection(to: link.peer, isUp: isUp)] : []
        // Streams end while there is no way, so that none begins only to end again.
        return isUp ? heard + said : said + heard
    }

    /// Connections on which this thread asks, to be closed where it is to say who it is anew.
    package var outgoingLinks: [UInt32] { outgoing.values.sorted() }

    /// After `outgoingLinks` were closed: calls again as soon as gossip has had time to announce the new generation.
    package mutating func callSoon(now: Instant) {
        redials.hasten(to: now.advanced(byMilliseconds: Self.announcementMilliseconds))
        refreshDeadline()
    }

    /// The connection on which frames for a member leave; nil where none works.
    package func link(to peer: PeerNumber) -> UInt32? {
        guard let link = outgoing[peer], case .works = links[link]?.stage else { return nil }
        return link
    }

    /// Whether answers to a member leave on the connection.
    package func carriesAnswers(_ link: UInt32) -> Bool { links[link]?.caller != nil }

    /// The connection on which a member's worker asks.
    package func link(from peer: PeerNumber, caller: UInt8) -> UInt32? {
        incoming[peer]?.first { links[$0]?.caller == caller }
    }

    // MARK: - Pauses

    /// Whether what a thread is about to send may be outdated, since the lease under which it answered has ended in its turn:
    /// it ends the connections, of clients and of nodes, on which answers would leave.
    ///
    /// - Parameters:
    ///   - leaseUntil: by now, which may be earlier than it was.
    ///   - permittedUntil: how long others let this node answer what it answered in the turn.
    ///   - usedLease: false if the turn only forwarded, which needs no lease.
    package static func areAnswersOutdated(
        turnBegan: Instant,
        now: Instant,
        leaseUntil: Instant,
        permittedUntil: Instant,
        usedLease: Bool = true
    ) -> Bool {
        if now >= permittedUntil { return true }
        guard usedLease, now >= leaseUntil else { return false }
        return turnBegan < leaseUntil || now.milliseconds(since: turnBegan) >= pauseMilliseconds
    }
}
