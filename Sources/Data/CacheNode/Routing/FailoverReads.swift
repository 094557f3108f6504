import ClusterCore
import PeerProtocol

/// Second attempts, at the replicas, of reads whose primary is silent, unreachable or not serving yet.
///
/// The read itself goes on waiting for the primary, and the first answer wins. `ShardPlane.readInFailover` is the replica's
/// side. The methods that return milliseconds say when the attempt's next step is due.
struct FailoverReads {
    private struct Attempt {
        let slice: Int
        /// The replica of the current step; nil if one is still to be chosen.
        var peer: PeerNumber?
        var check = ReplicaCheck()
        var isSent = false
        /// How often it has started again, and how often it was passed on since.
        var restartCount = 0
        var hopCount = 0
    }

    /// A parked read gets its second attempt after this long. Most handoffs are over by then.
    static let parkedMilliseconds: UInt64 = 4
    /// How often a replica is asked while it waits for the voters.
    private static let pollMilliseconds: UInt64 = 2
    /// How long a replica may take to respond.
    static let responseMilliseconds: UInt64 = 100
    /// The pause before a new start doubles up to this.
    private static let pauseMillisecondsMax: UInt64 = 128
    /// Replicas that disagree about the log, or whose key keeps changing, could pass a read around for ever.
    private static let hopsMax = 12
    /// Tells these request ids from a `RequestTable`'s, whose row is in the bits below.
    private static let idBit: UInt64 = 1 << 31

    private var attempts: [UInt64: Attempt] = [:]
    private var lastSerial: UInt32 = 0

    static func isAttempt(_ id: UInt64) -> Bool { id & idBit != 0 }

    /// The read's row in the `RequestTable`, and the serial that the read must still have.
    static func origin(of id: UInt64) -> (row: Int, serial: UInt32) { (Int(id & (idBit - 1)), UInt32(id >> 32)) }

    private static func id(for request: UInt64, serial: UInt32) -> UInt64 {
        UInt64(serial) << 32 | idBit | request & (idBit - 1)
    }

    /// Begins an attempt for the read with that id, and returns the attempt's.
    mutating func begin(for request: UInt64, slice: Int) -> UInt64 {
        lastSerial = lastSerial % (.max >> 1) + 1
        let id = Self.id(for: request, serial: lastSerial)
        attempts[id] = Attempt(slice: slice)
        return id
    }

    mutating func end(_ id: UInt64) { attempts[id] = nil }

    /// How often the replicas have not answered a read.
    func failureCount(of request: UInt64, serial: UInt32) -> Int {
        attempts[Self.id(for: request, serial: serial)]?.restartCount ?? 0
    }

    /// The next replica to query, which may be this node, and the check to send; nil if the attempt must restart.
    mutating func nextStep(
        _ id: UInt64,
        _ routes: borrowing RouteTable,
        _ silent: SilentPeers
    ) -> (peer: PeerNumber, check: ReplicaCheck)? {
        guard var attempt = attempts[id] else { return nil }
        var owners: [PeerNumber] = []
        for owner in attempt.peer.map({ [$0] }) ?? Array(routes.topology.desiredOwners(of: attempt.slice)) {
            guard owner == routes.own || (routes.canAsk(owner) && !silent.contains(owner)) else { continue }
            owners.insert(owner, at: owner == routes.primary(of: attempt.slice) ? owners.count : 0)
        }
        guard !attempt.isSent, !owners.isEmpty else { return nil }
        let peer = owners[attempt.restartCount % owners.count]
        (attempt.peer, attempt.isSent) = (peer, true)
        attempts[id] = attempt
        return (peer, attempt.check)
    }

    /// Takes an `unverified` or `notPrimary` response; nil if it is outdated.
    mutating func receive(
        _ reply: PeerReply,
        in response: ResponseFrame,
        from peer: PeerNumber,
        _ topology: Topology
    ) -> UInt64? {
        guard repeatStep(response.id, at: peer) else { return nil }
        guard case .unverified = reply, let (check, next) = response.referral else { return restart(response.id) }
        return proceed(response.id, to: next.map { topology.number(of: $0) ?? .none }, check)
    }

    /// - Parameter next: nil to ask the same replica again.
    mutating func proceed(_ id: UInt64, to next: PeerNumber?, _ check: ReplicaCheck) -> UInt64 {
        guard var attempt = attempts[id] else { return 0 }
        (attempt.check, attempt.isSent) = (check, false)
        if let next { (attempt.peer, attempt.hopCount) = (next, attempt.hopCount + 1) }
        attempts[id] = attempt
        return attempt.hopCount > Self.hopsMax ? restart(id) : next == nil ? Self.pollMilliseconds : 0
    }

    /// Has the last step made again with the same check; false if the attempt has moved on from `peer`.
    mutating func repeatStep(_ id: UInt64, at peer: PeerNumber) -> Bool {
        guard let attempt = attempts[id], attempt.isSent, attempt.peer == peer else { return false }
        attempts[id]?.isSent = false
        return true
    }

    /// Starts again after a pause, with another replica if there is one.
    mutating func restart(_ id: UInt64) -> UInt64 {
        guard let old = attempts[id] else { return 0 }
        attempts[id] = Attempt(slice: old.slice, restartCount: old.restartCount + 1)
        return min(4 << UInt64(min(old.restartCount, 8)), Self.pauseMillisecondsMax)
    }

    /// Sends a read to a replica as a failover read.
    static func send(
        _ read: RequestFrame,
        as id: UInt64,
        _ check: ReplicaCheck,
        to peer: PeerNumber,
        _ turn: inout Turn
    ) {
        var frame = read
        (frame.id, frame.cacheAside) = (id, .none)
        frame.stopSharingFetch()
        turn.send(to: .peer(peer)) { frame.append(asFailoverReadWith: check, to: &$0) }
    }
}

extension RequestFrame {
    /// Whether a coordinator has sent this read to a replica because the primary is silent.
    @inline(__always)
    var isFailoverRead: Bool { hasReplicaCheck && isPlainRead }
}
