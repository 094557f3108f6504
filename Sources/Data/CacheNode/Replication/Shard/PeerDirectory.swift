import ClusterCore
import PeerProtocol
import SliceTable

/// A shard's view of the members, by generation. It changes rarely, and is read several times for each slice that is
/// visited.
struct PeerDirectory: Sendable {
    struct Peer: Sendable {
        var nodeGeneration: NodeGeneration
        /// Its slot in the log's table; nil if the log has not recorded it yet.
        var slot: NodeSlot?
        /// Whether every connection to it works, and it is not known to be down.
        var isReachable: Bool
        /// When it became unreachable.
        var unreachableSince: Instant?
        /// It has announced its shutdown. Its replicas still count, but it gets no new slices.
        var isStopping: Bool
        /// It counts as stopping only because it is quarantined, so it will not be back soon.
        var isQuarantined: Bool
        /// It was reachable, and has become unreachable without announcing a shutdown.
        var hasFailed: Bool
        /// When one of its replicas was last late.
        var lateAt: Instant?
        /// Whether it counted as late at the last timer tick.
        var isLate = false

        /// Whether it can be given slices that it does not have.
        var canResync: Bool { isReachable && !isStopping }
    }

    /// The status of the member in a slot, as far as the slices need it.
    struct SlotMember: Sendable {
        /// `none` if this node does not know the generation in the slot.
        var number = PeerNumber.none
        /// See `Requester`.
        var tag: UInt32 = 0
        var isReachable = false
        var isStopping = false
        var isLate = false

        /// Whether the member can be given slices that it does not have.
        var canResync: Bool { isReachable && !isStopping }
    }

    /// How long a member may take to stop, and from its start to its resync, and still count as restarting.
    private static let restartMilliseconds: UInt64 = 20_000
    /// The same between its end and its start. A hot restart takes far less, and clients would not outlast a reboot.
    static let absenceMilliseconds: UInt64 = 3000

    private(set) var members: [PeerNumber: Peer] = [:]
    /// Until then a member that has stopped or started may be about to return with its items.
    private(set) var restartAwaitedUntil = Instant(nanoseconds: 0)
    var removals = RemovalGate()
    /// The usual round trips to the distant members, in milliseconds. Looked up only.
    var roundTrips: [PeerNumber: UInt64] = [:]
    /// Members that are late or may become so.
    private var watched: Set<PeerNumber> = []
    private var places: [SlotMember] = []
    /// The members' slots and generations, by peer number.
    private var slots: [NodeSlot?] = []
    private var nodeGenerations: [NodeGeneration?] = []

    /// Members to which a stream was opened since `takeStreams`.
    private var streamed: Set<PeerNumber> = []
    /// The statistics of each member, by the slot of its generation.
    private var statistics: [PeerStatistics] = []
    /// Whether a slice waits for the next lease renewal in order to continue without a replica.
    private var wantsLease = false
    /// What a worker has recorded in this shard, and that together with what all had recorded by the last tick.
    private(set) var recordedProgress = ReplicaProgress()
    private var progress = ReplicaProgress()
    private let writeDeadlineMilliseconds: UInt64
    let progressDeadlineMilliseconds: UInt64
    private let leaseMilliseconds: UInt64
    private let lateMilliseconds: UInt64

    init(_ configuration: ReplicationConfiguration) {
        writeDeadlineMilliseconds = configuration.writeDeadlineMilliseconds
        progressDeadlineMilliseconds =
            configuration.rules.awaitsProgressingReplicas ? configuration.progressDeadlineMilliseconds : 0
        leaseMilliseconds = configuration.leaseMilliseconds
        lateMilliseconds = configuration.lateMilliseconds
    }

    // MARK: - Members

    subscript(number: PeerNumber) -> Peer? { members[number] }

    subscript(slot slot: NodeSlot) -> SlotMember { Int(slot) < places.count ? places[Int(slot)] : SlotMember() }

    func slot(of number: PeerNumber) -> NodeSlot? { Int(number.value) < slots.count ? slots[Int(number.value)] : nil }

    func nodeGeneration(of number: PeerNumber) -> NodeGeneration? {
        Int(number.value) < nodeGenerations.count ? nodeGenerations[Int(number.value)] : nil
    }

    /// When a node was last known to be running: `now` while it is reachable, 0 if it is unknown.
    func lastHeard(from node: NodeID, now: Instant) -> Instant {
        members.values.first { $0.nodeGeneration.node == node }.map { $0.unreachableSince ?? now }
            ?? Instant(nanoseconds: 0)
    }

    /// Adds or replaces a member. Returns whether anything has changed.
    mutating func update(
        _ peer: PeerNumber,
        _ nodeGeneration: NodeGeneration,
        slot: NodeSlot?,
        isReachable: Bool,
        isStopping: Bool,
        isQuarantined: Bool = false,
        now: Instant
    ) -> Bool {
        members[peer]?.isQuarantined = isQuarantined
        let known = members[peer]
        let told = (nodeGeneration, slot, isReachable, isStopping)
        if let known, (known.nodeGeneration, known.slot, known.isReachable, known.isStopping) == told { return false }
        if known == nil || (isStopping && known?.isStopping == false) {
            restartAwaitedUntil = now.advanced(byMilliseconds: Self.restartMilliseconds)
        }
        if !isReachable { noteAbsence(of: peer, now: now) }
        if let slot, known?.slot != slot {
            while statistics.count <= Int(slot) { statistics.append(PeerStatistics()) }
            statistics[Int(slot)] = PeerStatistics()
        }
        members[peer] = Peer(
            nodeGeneration: nodeGeneration,
            slot: slot,
            isReachable: isReachable,
            unreachableSince: isReachable ? nil : known?.unreachableSince ?? now,
            isStopping: isStopping,
            isQuarantined: isQuarantined,
            hasFailed: !isReachable && !isStopping && known.map { $0.isReachable || $0.hasFailed } == true
        )
        refresh(peer)
        return true
    }

    /// Keeps new streams from being opened to a member that is about to be removed.
    mutating func markUnreachable(_ peer: PeerNumber, now: Instant) {
        noteAbsence(of: peer, now: now)
        members[peer]?.isReachable = false
        refresh(peer)
    }

    /// Shortens the wait for a stopping member when it ends, unless its next generation is known already.
    private mutating func noteAbsence(of peer: PeerNumber, now: Instant) {
        guard let member = members[peer], member.isReachable, member.isStopping,
            members.values.count(where: { $0.nodeGeneration.node == member.nodeGeneration.node }) == 1
        else { return }
        restartAwaitedUntil = min(restartAwaitedUntil, now.advanced(byMilliseconds: Self.absenceMilliseconds))
    }

    mutating func remove(_ peer: PeerNumber) {
        members[peer] = nil
        refresh(peer)
        streamed.remove(peer)
        removals.forget(peer)
    }

    mutating func noteStream(to peer: PeerNumber) { streamed.insert(peer) }

    /// Whether there may be streams to a member. The caller ends them.
    mutating func takeStreams(to peer: PeerNumber) -> Bool { streamed.remove(peer) != nil }

    /// Updates what is derived from a member's entry.
    private mutating func refresh(_ number: PeerNumber) {
        let (index, peer) = (Int(number.value), members[number])
        while slots.count <= index {
            slots.append(nil)
            nodeGenerations.append(nil)
        }
        nodeGenerations[index] = peer?.nodeGeneration
        if let old = exchange(&slots[index], with: peer?.slot), old != peer?.slot { refresh(slot: old) }
        if let slot = peer?.slot { refresh(slot: slot) }
        if let peer, peer.unreachableSince != nil || peer.lateAt != nil || peer.isLate {
            watched.insert(number)
        } else {
            watched.remove(number)
        }
    }

    private mutating func refresh(slot: NodeSlot) {
        while places.count <= Int(slot) { places.append(SlotMember()) }
        places[Int(slot)] = SlotMember()
        // If two generations have had the slot, the later one has it now.
        guard let number = slots.lastIndex(of: slot).map({ PeerNumber(UInt32($0)) }), let peer = members[number] else {
            return
        }
        places[Int(slot)] = SlotMember(
            number: number,
            tag: Requester.tag(of: peer.nodeGeneration),
            isReachable: peer.isReachable,
            isStopping: peer.isStopping,
            isLate: peer.isLate
        )
    }

    // MARK: - Late replicas

    /// Records that a reply has waited too long for a member.
    mutating func noteLate(_ peer: PeerNumber, now: Instant) {
        members[peer]?.lateAt = now
        refresh(peer)
    }

    /// Records that data has come from a member's worker.
    mutating func recordProgress(of peer: PeerNumber, _ now: Instant) {
        guard let slot = slot(of: peer) else { return }
        recordedProgress.record(slot, at: now)
        progress.record(slot, at: now)
    }

    mutating func adopt(_ other: ReplicaProgress) { progress.merge(other) }

    /// Whether a reply that has waited for so many milliseconds goes on waiting for a replica, because that is working
    /// through a queue. Removing it would not shorten the queue, and would leave the slice with a replica less.
    mutating func isProgressing(_ slot: NodeSlot, waited: UInt64, _ context: Context) -> Bool {
        guard waited < progressDeadlineMilliseconds, let last = progress[slot] else { return false }
        return !isOverdue(last, context)
    }

    /// Decides which members are late. Returns those for which that has changed and that the table names, in no order.
    mutating func refreshLateness(_ context: Context) -> [PeerNumber] {
        var changed: [PeerNumber] = []
        for number in watched {
            guard let peer = members[number] else { continue }
            var isLate = false
            if let since = peer.unreachableSince { isLate = isOverdue(since, context) }
            if let at = peer.lateAt {
                let isOver = context.now.instant.milliseconds(since: at) >= lateMilliseconds
                if isOver { members[number]?.lateAt = nil }
                // A renewed lease proves that the replica is late, rather than this node cut off.
                let renewed = at.advanced(byMilliseconds: leaseMilliseconds)
                isLate = isLate || (!isOver && (peer.isLate || context.leaseUntil >= renewed))
                if !isLate, !isOver { wantsLease = true }
            }
            guard isLate != peer.isLate || peer.lateAt != nil else { continue }
            members[number]?.isLate = isLate
            refresh(number)
            if isLate != peer.isLate, peer.slot != nil { changed.append(number) }
        }
        return changed
    }

    /// Whether a wait for a replica is overdue, and a lease renewal since then proves that this node is not cut off. A
    /// node that is cut off must not drop a healthy replica, or the slice could be lost with the node.
    mutating func isOverdue(_ since: Instant, _ context: Context) -> Bool {
        guard context.now.instant.milliseconds(since: since) >= writeDeadlineMilliseconds else {
            return false
        }
        if context.leaseUntil >= since.advanced(byMilliseconds: leaseMilliseconds) { return true }
        wantsLease = true
        return false
    }

    /// Returns whether something waits for a lease renewal, and clears the flag.
    mutating func takeWantsLease() -> Bool {
        defer { wantsLease = false }
        return wantsLease
    }

    // MARK: - Statistics

    func statistics(of peer: PeerNumber) -> PeerStatistics {
        slot(of: peer).map { statistics[Int($0)] } ?? PeerStatistics()
    }

    /// Records how long a reply waited for the replica in a slot.
    @inline(__always)
    mutating func recordWait(nanoseconds: UInt64, for slot: NodeSlot) {
        if Int(slot) < statistics.count { statistics[Int(slot)].waits.record(nanoseconds: nanoseconds) }
    }

    mutating func recordResync(bytes: Int, to slot: NodeSlot) {
        if Int(slot) < statistics.count { statistics[Int(slot)].sentBytes += UInt64(bytes) }
    }
}
