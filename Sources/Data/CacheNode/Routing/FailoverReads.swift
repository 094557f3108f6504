import ClusterCore
import PeerProtocol

/// Second attempts, at the replicas, of reads whose primary is silent, unreachable or not serving yet.
///
/// The read itself goes on waiting for the primary, and the first answer wins. `ShardPlane.readInFailover` is the replica's
/// side.
struct FailoverReads {
    private struct Attempt {
        let slice: Int
        /// Whom to ask, or who was asked; nil if a replica is still to be chosen.
        var peer: PeerNumber?
        var check = ReplicaCheck()
        var isSent = false
        var dueAt: Instant
        /// How often it has started again, and how often it was passed on since.
        var restartCount = 0
        var hopCount = 0
    }

    /// A parked read gets its second attempt after this long. Most handoffs are over by then.
    static let parkedMilliseconds: UInt64 = 4
    /// How often a replica is asked while it waits for the voters.
    private static let pollMilliseconds: UInt64 = 2
    /// How long a replica may take to respond.
    private static let responseMilliseconds: UInt64 = 100
    /// The pause before a new start doubles up to this.
    private static let pauseMillisecondsMax: UInt64 = 128
    /// Replicas that disagree about the log, or whose key keeps changing, could pass a read around for ever.
    private static let hopsMax = 12
    /// Tells these request ids from a `RequestTable`'s, whose row is in the bits below.
    private static let idBit: UInt64 = 1 << 31

    private var attempts: [UInt64: Attempt] = [:]
    /// Oldest first. Some may have ended.
    private var order: [UInt64] = []
    private var lastSerial: UInt32 = 0
    /// When `takeDue` may have something.
    private(set) var nextDeadline = Instant.distantFuture

    static func isAttempt(_ id: UInt64) -> Bool { id & idBit != 0 }

    /// The read's row in the `RequestTable`, and the serial that the read must still have.
    static func origin(of id: UInt64) -> (row: Int, serial: UInt32) { (Int(id & (idBit - 1)), UInt32(id >> 32)) }

    /// Begins an attempt for the read with that id, and returns its serial.
    mutating func begin(for request: UInt64, slice: Int, now: Instant) -> UInt32 {
        lastSerial = lastSerial % (.max >> 1) + 1
        let id = UInt64(lastSerial) << 32 | Self.idBit | request & (Self.idBit - 1)
        attempts[id] = Attempt(slice: slice, dueAt: now)
        order.append(id)
        nextDeadline = min(nextDeadline, now)
        return lastSerial
    }

    mutating func end(_ id: UInt64) { attempts[id] = nil }

    /// Returns the attempts to be made now. Each needs `nextStep` or `end`.
    mutating func takeDue(now: Instant) -> [UInt64] {
        var (due, left): ([UInt64], [UInt64]) = ([], [])
        nextDeadline = .distantFuture
        for id in order {
            guard let dueAt = attempts[id]?.dueAt else { continue }
            left.append(id)
            if dueAt <= now { due.append(id) } else { nextDeadline = min(nextDeadline, dueAt) }
        }
        order = left
        return due
    }

    /// Whom to ask now, which may be this node, and with what; nil if the attempt has to wait.
    mutating func nextStep(
        _ id: UInt64,
        _ routes: borrowing RouteTable,
        _ silent: SilentPeers,
        now: Instant
    ) -> (peer: PeerNumber, check: ReplicaCheck)? {
        guard var attempt = attempts[id] else { return nil }
        var owners: [PeerNumber] = []
        for owner in attempt.peer.map({ [$0] }) ?? Array(routes.topology.desiredOwners(of: attempt.slice)) {
            guard owner == routes.own || (routes.isConnected(to: owner) && !silent.contains(owner)) else { continue }
            owners.insert(owner, at: owner == routes.primary(of: attempt.slice) ? owners.count : 0)
        }
        guard !attempt.isSent, !owners.isEmpty else {
            restart(id, now: now)
            return nil
        }
        let peer = owners[attempt.restartCount % owners.count]
        (attempt.peer, attempt.isSent) = (peer, true)
        schedule(id, attempt, after: Self.responseMilliseconds, now)
        return (peer, attempt.check)
    }

    /// Takes an `unverified` or `notPrimary` response.
    mutating func receive(_ response: ResponseFrame, from peer: PeerNumber, _ topology: Topology, now: Instant) {
        guard let attempt = attempts[response.id], attempt.isSent, attempt.peer == peer else { return }
        var reader = ByteReader(response.value)
        guard response.head.status == .unverified, let check = try? ReplicaCheck(&reader) else {
            return restart(response.id, now: now)
        }
        let next = (try? reader.nodeGeneration()).map { topology.number(of: $0) ?? .none }
        proceed(response.id, to: next, check, now: now)
    }

    /// - Parameter next: nil to ask the same replica again.
    mutating func proceed(_ id: UInt64, to next: PeerNumber?, _ check: ReplicaCheck, now: Instant) {
        guard var attempt = attempts[id] else { return }
        (attempt.check, attempt.isSent) = (check, false)
        if let next { (attempt.peer, attempt.hopCount) = (next, attempt.hopCount + 1) }
        guard attempt.hopCount <= Self.hopsMax else { return restart(id, now: now) }
        schedule(id, attempt, after: next == nil ? Self.pollMilliseconds : 0, now)
    }

    /// Makes the last step again with the same check, unless the attempt has moved on from `peer`.
    mutating func repeatStep(_ id: UInt64, at peer: PeerNumber, now: Instant) {
        guard var attempt = attempts[id], attempt.isSent, attempt.peer == peer else { return }
        attempt.isSent = false
        schedule(id, attempt, after: 0, now)
    }

    /// Starts again after a pause, with another replica if there is one.
    mutating func restart(_ id: UInt64, now: Instant) {
        guard let old = attempts[id] else { return }
        let attempt = Attempt(slice: old.slice, dueAt: now, restartCount: old.restartCount + 1)
        schedule(id, attempt, after: min(4 << UInt64(min(old.restartCount, 8)), Self.pauseMillisecondsMax), now)
    }

    private mutating func schedule(_ id: UInt64, _ attempt: Attempt, after milliseconds: UInt64, _ now: Instant) {
        var attempt = attempt
        attempt.dueAt = now.advanced(byMilliseconds: milliseconds)
        attempts[id] = attempt
        nextDeadline = min(nextDeadline, attempt.dueAt)
    }

    /// Sends the read with a check as its value.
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
        turn.send(to: .peer(peer)) { buffer in
            let start = buffer.count
            frame.append(to: &buffer)
            check.append(to: &buffer)
            Frame.end(start, in: &buffer)
        }
    }
}
