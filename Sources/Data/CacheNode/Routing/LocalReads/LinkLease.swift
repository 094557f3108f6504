import ClusterCore
import PeerProtocol

/// A holder's lease for local reads on its link to one node.
struct LinkLease {
    /// A reading of both clocks. The wall clock runs on if a paused machine's monotonic clock does not.
    private struct Reading {
        var instant = Instant(nanoseconds: 0)
        var wallMilliseconds: UInt64 = 0
    }

    /// A request without an answer is repeated after this long.
    private static var repeatMilliseconds: UInt64 { 1000 }
    /// A link is in use until this many leases in a row have had no read of a held key.
    private static var unusedLeasesMax: UInt8 { 8 }

    /// Rises whenever all grants of the node end. A grant holds only in its own era.
    private(set) var era: UInt32 = 0
    /// The requests since the last grant or read of a held key, up to `unusedLeasesMax`. That also stands for no grants.
    private var unusedLeases = Self.unusedLeasesMax
    /// See `LeaseFrame`.
    private(set) var endMilliseconds: UInt64 = 0
    /// The node's cluster time when it gave the last lease.
    private(set) var unixMilliseconds: UInt64 = 0
    private var start = Reading()
    private var until = Instant(nanoseconds: 0)
    /// The next request, with the reads that it reports. Its token is that of the previous one.
    private var request = LeaseRequest()
    /// When the unanswered request was sent.
    private var asked: Reading?
    /// The earliest time for the next request.
    private var renewAt = Instant(nanoseconds: 0)
    /// How long the last lease took to arrive.
    private var roundTripMilliseconds: UInt64 = 0
    /// Whether the node's last answer on this link was a lease. Otherwise it would refuse grants too.
    private(set) var isAccepted = false
    /// That of the node's latest grant; see `GrantFrame`.
    private(set) var reportMilliseconds = UInt64.max

    @inline(__always)
    func isValid(_ context: Context, followsWallClock: Bool) -> Bool {
        context.latestInstant < until
            && (context.wallMilliseconds &- start.wallMilliseconds < LocalLease.milliseconds || !followsWallClock)
    }

    /// The node's cluster time.
    @inline(__always)
    func unixMilliseconds(_ context: Context) -> UInt64 {
        unixMilliseconds &+ context.latestInstant.milliseconds(since: start.instant)
    }

    @inline(__always)
    mutating func countRead(isHit: Bool) { if isHit { request.hits &+= 1 } else { request.misses &+= 1 } }

    /// Renewals travel with the requests for the lease, so more frequent ones would only pile up.
    mutating func note(_ grant: GrantFrame) {
        (unusedLeases, reportMilliseconds) = (0, max(UInt64(grant.reportMilliseconds), LocalLease.milliseconds))
    }

    /// A read has found a grant of this era, with or without a lease.
    @inline(__always)
    mutating func noteUse() { unusedLeases = 0 }

    /// Whether a read is likely to need the next lease.
    var isInUse: Bool { unusedLeases < Self.unusedLeasesMax }

    func hasEnded(_ now: Instant) -> Bool { until <= now }

    /// Whether a request may join another frame to the node: a quarter of the lease is over, and no request is under way.
    @inline(__always)
    func isDue(_ now: Instant) -> Bool { renewAt <= now }

    /// Whether, moreover, its answer would arrive with at most `margin` milliseconds of the lease left.
    @inline(__always)
    func isDue(_ now: Instant, margin: UInt64) -> Bool {
        isDue(now) && until <= now.advanced(byMilliseconds: margin &+ roundTripMilliseconds)
    }

    mutating func renew(at peer: PeerNumber, _ turn: inout Turn) {
        asked = Reading(instant: turn.now.instant, wallMilliseconds: turn.context.wallMilliseconds)
        renewAt = turn.now.instant.advanced(byMilliseconds: Self.repeatMilliseconds)
        request.token += 1
        unusedLeases = min(unusedLeases + 1, Self.unusedLeasesMax)
        send(token: request.token, to: peer, &turn)
    }

    private mutating func send(token: UInt64, to peer: PeerNumber, _ turn: inout Turn) {
        var sent = request
        sent.token = token
        turn.send(to: .peer(peer)) { sent.append(to: &$0) }
        (request.hits, request.misses) = (0, 0)
    }

    /// Ends the lease and all grants, because revocations may have been lost with a link.
    mutating func reset(_ rules: ReplicationRules) {
        (until, renewAt, isAccepted) = (Instant(nanoseconds: 0), Instant(nanoseconds: 0), false)
        (asked, request.link, request.confirmed) = (nil, 0, 0)
        if rules.newLinksEndGrants { endGrants() }
    }

    private mutating func endGrants() { (era, unusedLeases) = (era &+ 1, Self.unusedLeasesMax) }

    /// Takes the node's number for the link from any of its frames.
    mutating func follow(link: UInt32, _ rules: ReplicationRules) {
        if request.link != link, request.link != 0 { reset(rules) }
        request.link = link
    }

    /// Takes a frame whose revoked keys the caller has dropped, and confirms it.
    mutating func receive(_ frame: LeaseFrame, from peer: PeerNumber, _ rules: ReplicationRules, _ turn: inout Turn) {
        follow(link: frame.link, rules)
        if frame.revokesAll { endGrants() }
        if frame.revokesAll || !frame.revoked.isEmpty {
            request.confirmed = frame.serial
            send(token: 0, to: peer, &turn)
        }
        guard frame.token == request.token, let asked = asked.take() else { return }
        isAccepted = frame.endMilliseconds != 0
        guard isAccepted else {
            renewAt = turn.now.instant.advanced(byMilliseconds: UInt64(frame.pauseMilliseconds))
            return
        }
        start = asked
        until = start.instant.advanced(byMilliseconds: LocalLease.milliseconds)
        renewAt = start.instant.advanced(byMilliseconds: LocalLease.milliseconds / 4)
        roundTripMilliseconds = turn.now.instant.milliseconds(since: start.instant)
        (endMilliseconds, unixMilliseconds) = (frame.endMilliseconds, frame.unixMilliseconds)
    }
}
