package import ClusterCore
package import PeerProtocol

// The state of one thread's connections with other members, and the consequences when they open or close.
//
//   called ──TCP connects──▶ reached ──hello arrives──▶ works     opened by this thread: carries its frames
//                                                       works     opened by the member: carries the responses to it
//
// Each thread sends to a member on one connection, so frames between two threads stay in order, and it is known which
// frames a broken connection may have lost. *Paired workers*, those with the same index on two nodes, share one
// connection regardless of who opened it, so that requests and responses can share a packet. Other threads have one
// connection for each direction.
//
// If paired workers connect simultaneously, the connection from the lower node id wins, as in Erlang. A worker that
// connects later has abandoned the old connection, so the new one replaces it. The serial in the hello distinguishes a
// newer attempt from a delayed one.
//
// This type does no I/O. The node's event loops and the simulator's network number the connections, report their
// events, and carry out the results.

/// The rules of one thread's connections with other members.
package struct LinkRules: Sendable {
    /// The delay before reconnecting, after a connection or an attempt has ended; see `RedialSchedule`.
    package static let retryMilliseconds: UInt64 = 50
    static let announcementMilliseconds: UInt64 = 5
    /// The most connection attempts that start in one event-loop iteration. With encryption each costs a key pair.
    static let callsPerTurnMax = 16
    /// The TCP connect timeout. A write waits a third of this for a replica, so a more distant node could not be one.
    /// The kernel alone would retry after one, three and seven seconds, and so reconnect long after a partition has
    /// healed.
    package static let attemptMilliseconds: UInt64 = 300
    /// The same through a relay, and for each step of the handshake with it.
    static let relayedAttemptMilliseconds: UInt64 = 1000
    /// How long a connection stays open after gossip has removed its member. A node that left gracefully can still
    /// deliver its last responses, so that no write has an unknown outcome.
    package static let farewellMilliseconds: UInt64 = 300

    /// The consequence of a connection opening or closing.
    package enum Change: Hashable, Sendable {
        /// Whether frames can be sent to the member from now on.
        case connection(to: PeerNumber, isUp: Bool)
        /// Frames from the member may have been lost.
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
        /// The member's thread that sends requests on it; nil if only this thread does.
        var caller: UInt8?
        var stage: Stage
        /// The serial in the paired worker's hello; 0 if the connection is not shared.
        var serial: UInt64 = 0
        /// The newest cluster version that the member supports; nil until it has sent its hello.
        var supported: ClusterVersion?
        /// Whether it passes through a relay, regardless of which side opened it.
        var isRelayed = false
        /// The member through which this thread has opened it.
        var relay: NodeID?
        /// The serial in the hello with which the member opened it.
        var callSerial: UInt64 = 0
    }

    private let clusterName: String
    private let rules: ReplicationRules
    private let clusterRules: ClusterRules
    private var topology: Topology?
    private var links: [UInt32: Link] = [:]
    /// The connections on which this thread sends requests, including those still being opened.
    private var outgoing: [PeerNumber: UInt32] = [:]
    /// The connections on which each member's threads send requests; usually one.
    private var incoming: [PeerNumber: [UInt32]] = [:]
    private var serial: UInt64 = 0
    private var redials: RedialSchedule
    /// See `PathFinder.relays`.
    private var relays: [NodeID: NodeID] = [:]
    /// The serial of this thread's last connection attempt.
    private var callSerial: UInt64 = 0
    /// The earliest time at which `overdue` or `due` may return something.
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

    // MARK: - Connecting

    /// Applies a new member list.
    ///
    /// - Returns: the connections with departed members, which the caller must close.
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

    /// Applies the relays that the `PathFinder` has chosen.
    ///
    /// - Returns: the connections on paths that are no longer used, which the caller must close.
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

    /// The member that relays connections to `peer`; nil to connect directly.
    package func relay(for peer: Topology.Peer) -> Topology.Peer? {
        relays[peer.nodeGeneration.node].flatMap { topology?.peer(withID: $0) }
    }

    /// Whether an attempt has not reached the member's host yet. If it ends in this state, the path is suspect.
    package func isUnanswered(_ link: UInt32) -> Bool {
        if case .called = links[link]?.stage { true } else { false }
    }

    /// Whether the connection belongs to an earlier generation of that node. The new generation retries its requests,
    /// so a write that was still read from the old connection would take effect twice.
    private func isOutlived(_ link: Link, by nodeGeneration: NodeGeneration) -> Bool {
        link.nodeGeneration.node == nodeGeneration.node && link.nodeGeneration.generation < nodeGeneration.generation
            && rules.ignoresOldGenerations
    }

    /// The connections to close: attempts that have timed out, and connections that have lingered long enough.
    package func overdue(_ now: Instant) -> [UInt32] {
        links.filter { link in link.value.stage.end.map { $0 <= now } ?? false }.keys.sorted()
    }

    /// The members to connect to now.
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

    // MARK: - Connection events

    /// Records the start of a connection attempt.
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

    /// The handshake with a relay has made a step. A slow thread makes one in each iteration, and would otherwise never
    /// finish in time.
    package mutating func relayAnswered(_ link: UInt32, now: Instant) {
        guard isUnanswered(link) else { return }
        links[link]?.stage = .called(until: now.advanced(byMilliseconds: Self.relayedAttemptMilliseconds))
    }

    /// The member's host has accepted the connection.
    ///
    /// - Parameter own: this thread's identity.
    /// - Returns: the hello to send.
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

    private var clusterVersion: ClusterVersion { topology?.clusterVersion ?? .oldest }

    /// After finalization, a hello offers no protocol version from before it.
    private func restricted(_ own: Hello) -> Hello {
        var hello = own
        let newest = own.versions.upperBound
        hello.versions = min(clusterVersion.peerProtocol, newest)...newest
        return hello
    }

    private mutating func sharing(_ own: Hello, with addressee: NodeGeneration) -> Hello {
        serial += 1
        var hello = own
        hello.sharing = Hello.Sharing(serial: serial, addressee: addressee)
        return hello
    }

    /// Handles the hello that arrives on a connection which this thread opened.
    ///
    /// - Returns: the resulting changes; nil if the connection must be closed.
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
    /// - Returns: nil to refuse it, or else the older connections to close before `accepted`. Their unread frames must
    ///   not be processed after the new connection's, because the member has retried them here or elsewhere.
    package func displaced(by hello: Hello, from peer: PeerNumber, own: Hello) -> [UInt32]? {
        if let sharing = hello.sharing, sharing.addressee != own.nodeGeneration { return nil }
        // A connection meant for the previous node at this address would displace the initiator's working one.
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

    /// Accepts a member's connection, after those returned by `displaced` have been closed.
    ///
    /// - Returns: the hello to send, and the resulting changes.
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

    /// Records that either side has closed a connection. One that was never established causes no changes.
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
        // Interrupt streams while the link counts as down, or they would restart only to be interrupted again.
        return isUp ? heard + said : said + heard
    }

    /// The connections on which this thread sends requests. Close them when it has to send a new hello.
    package var outgoingLinks: [UInt32] { outgoing.values.sorted() }

    /// After `outgoingLinks` were closed: reconnects once gossip has had time to announce the new generation.
    package mutating func callSoon(now: Instant) {
        redials.hasten(to: now.advanced(byMilliseconds: Self.announcementMilliseconds))
        refreshDeadline()
    }

    /// The established connection for frames to a member; nil if there is none.
    package func link(to peer: PeerNumber) -> UInt32? {
        guard let link = outgoing[peer], case .works = links[link]?.stage else { return nil }
        return link
    }

    /// Whether responses to a member are sent on the connection.
    package func carriesAnswers(_ link: UInt32) -> Bool { links[link]?.caller != nil }

    /// The connection on which a member's worker sends requests.
    package func link(from peer: PeerNumber, caller: UInt8) -> UInt32? {
        incoming[peer]?.first { links[$0]?.caller == caller }
    }

    // MARK: - Pauses

    /// Whether a thread's unsent replies may be stale, because its lease expired during the event-loop iteration. If so,
    /// it must close the client and node connections that would carry them.
    ///
    /// A lease that was given up or voided since does not count, because the requests were read before that. So neither a stop
    /// nor a step of the wall clock closes a connection.
    ///
    /// - Parameters:
    ///   - usedLeaseUntil: see `Turn`; nil if the iteration only forwarded requests.
    ///   - leaseUntil: the lease's current expiry.
    package static func areAnswersOutdated(now: Instant, usedLeaseUntil: Instant?, leaseUntil: Instant) -> Bool {
        usedLeaseUntil.map { now >= max($0, leaseUntil) } ?? false
    }
}
