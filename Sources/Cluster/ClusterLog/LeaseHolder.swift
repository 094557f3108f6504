import ClusterCore
import Leases
import Raft

/// Every node's side of the lease exchange: it schedules the pings to the voters, and turns their answers into a lease.
///
/// The same answers confirm reads; see `ReadIndex`.
struct LeaseHolder: Sendable {
    private let configuration: LeaseConfiguration
    private let rules: ClusterRules
    private var lease: ServingLease
    private var readIndex = ReadIndex<ReadConfirmation>()
    /// When this generation's lease expires; instant zero if it has had none. A change of voters waits for that time.
    private(set) var grantedUntil = Instant(nanoseconds: 0)
    private(set) var ping: Routine
    private var pingedAt = Instant(nanoseconds: 0)
    /// In a large cluster, `renewIfAffordable` does nothing before this time.
    private var nextExtraPing = Instant(nanoseconds: 0)

    init(_ configuration: ClusterLogConfiguration, now: Instant) {
        self.configuration = configuration.leases
        rules = configuration.clusterRules
        lease = ServingLease(configuration.leases)
        ping = Routine(due: now)
    }

    // MARK: Queries

    /// Whether this generation has ever had a lease.
    var wasGranted: Bool { grantedUntil.nanoseconds > 0 }

    /// Whether this generation had a lease and has none now.
    func hasExpired(_ now: Instant) -> Bool { wasGranted && grantedUntil <= now }

    /// The voters that the answers have named. They may include voters that this node's log does not have yet.
    var namedVoters: [NodeID] { lease.namedVoters }

    var hasPendingReads: Bool { !readIndex.isEmpty }

    // MARK: Pings

    /// Returns the number of the ping that goes to all voters now, and schedules the next one.
    mutating func beginPing(now: Instant) -> UInt64 {
        ping.repeats(after: configuration.pingMilliseconds, from: now)
        let number = lease.ping(now: now)
        pingedAt = now
        readIndex.notePing(number, now: now)
        return number
    }

    /// Makes the next ping due no later than `instant`, by default at once.
    mutating func renew(by instant: Instant = Instant(nanoseconds: 0)) { ping.bringForward(to: instant) }

    /// Makes the next ping due at once, for a caller that may ask in every tick.
    ///
    /// Slow voters make all members ask. So a large cluster allows one extra ping for each regular one, and none while the
    /// voters have not answered the last.
    mutating func renewIfAffordable(_ pace: ClusterPace, now: Instant) {
        if pace.isLarge {
            let isAnswered = grantedUntil >= pingedAt.advanced(byMilliseconds: configuration.leaseMilliseconds)
            guard isAnswered, nextExtraPing <= now else { return }
            nextExtraPing = now.advanced(byMilliseconds: configuration.pingMilliseconds)
        }
        renew()
    }

    // MARK: The lease

    /// Counts a voter's answer towards the lease. `extend` applies the result.
    mutating func count(_ pong: LeasePong, from voter: NodeID) {
        lease.receive(pong.number, from: voter, naming: pong.voters)
    }

    /// Extends the lease as far as the answers allow.
    ///
    /// - Parameter voters: the newest lists among the applied entries.
    /// - Returns: until when a quorum has granted the lease; nil if no quorum has answered.
    mutating func extend(voters: VoterLists, now: Instant) -> Instant? {
        guard let until = lease.validUntil(voters) else { return nil }
        // The voters count this node as silent until it pings with a valid lease.
        if hasExpired(now), until > now, rules.discountsVoterPauses { renew(by: now.advanced(byMilliseconds: 1)) }
        grantedUntil = max(grantedUntil, until)
        return until
    }

    /// Drops the lease and the pings in flight, and asks for a new lease.
    mutating func void(now: Instant) {
        lease.void()
        grantedUntil = min(grantedUntil, now)
        renew()
    }

    /// Forgets the lease and the pending reads of the previous generation.
    mutating func beginNextGeneration(now: Instant) {
        lease = ServingLease(configuration)
        grantedUntil = Instant(nanoseconds: 0)
        readIndex = ReadIndex()
        ping = Routine(due: now)
    }

    // MARK: Reads

    mutating func confirm(_ request: ReadConfirmation) {
        readIndex.add(request)
        if let due = readIndex.nextPing { renew(by: due) }
    }

    /// Records where a voter's log ended when it answered a ping.
    mutating func noteLogEnd(_ lastIndex: UInt64, of voter: NodeID, ping number: UInt64) {
        readIndex.receive(number, from: voter, lastIndex: lastIndex)
    }

    /// Removes and returns the reads that are confirmed, and schedules a ping if the others need one.
    mutating func takeConfirmed(appliedIndex: UInt64, voters: VoterLists) -> [ReadConfirmation] {
        guard hasPendingReads else { return [] }
        let confirmed = readIndex.takeConfirmed(appliedIndex: appliedIndex, voters: voters)
        if let due = readIndex.nextPing { renew(by: due) }
        return confirmed
    }
}
