import ClusterCore

/// Probes the other members, directly and through intermediaries, and keeps this node's local health.
///
/// It reports the members whose probes have failed. Their suspicions are in `MemberView`.
struct FailureDetector: Sendable {
    /// A probe of one member: a direct ping, then indirect pings through other members.
    private struct Probe: Sendable {
        var subject: NodeID
        var generation: UInt64
        var sequence: UInt32
        var sentAt: Instant
        /// When the indirect probes start; nil once they have.
        var indirectAt: Instant?
        var endsAt: Instant
        /// The intermediaries that have sent neither `indirectAck` nor `nack`.
        var helpers: [NodeID] = []
        /// The number of intermediaries that were asked.
        var helperCount = 0
        /// An extended deadline for reading replies that arrived by `endsAt`.
        var readBy: Instant?

        /// The time at which the probe counts as failed.
        var failsAt: Instant { readBy ?? endsAt }
        var next: Instant { min(indirectAt ?? failsAt, failsAt) }

        /// Extends the probe, once, if its reply may still be unread: the last datagram that this node read was old, and
        /// arrived before the probe's end. Returns whether it was extended.
        mutating func extend(for oldInbox: (ageNanoseconds: UInt64, readAt: Instant)?, now: Instant) -> Bool {
            guard let (age, readAt) = oldInbox, readBy == nil, now.nanoseconds(since: readAt) <= age,
                readAt.nanoseconds(since: endsAt) < age, endsAt.advanced(byNanoseconds: age) > now
            else { return false }
            readBy = endsAt.advanced(byNanoseconds: age)
            return true
        }
    }

    /// A ping on behalf of another member.
    private struct Relay: Sendable {
        var requester: NodeID
        var requesterEndpoint: Endpoint
        var requesterSequence: UInt32
        var subject: NodeID
        var sequence: UInt32
        var sentAt: Instant
        /// When to send the requester a `nack`; nil once it is sent.
        var nackAt: Instant?
        var endsAt: Instant
    }

    /// At these limits, further probes and relays are not started.
    private static let probesMax = 64
    private static let relaysMax = 128

    @Boxed private var configuration: MembershipConfiguration
    /// Local health, from 0 (healthy) to `healthMax`. Higher values lengthen probes.
    private(set) var health = 0
    /// The open probes; at most one for each member and generation.
    private var probes: [Probe] = []
    private var relays: [Relay] = []
    /// The members that the present round has yet to probe, the next one last.
    private var probeOrder: [NodeID] = []
    private var nextProbe: Instant
    private var nextDownProbe: Instant
    /// The age of the last datagram that was read late, and when it was read.
    private var oldInbox: (ageNanoseconds: UInt64, readAt: Instant)?
    /// The earliest time at which a local delay may worsen local health again.
    private var delayCountsFrom: Instant
    private var probesSent: UInt64 = 0
    private var probesFailed: UInt64 = 0
    private var probesRescued: UInt64 = 0
    private var indirectProbesRequested: UInt64 = 0
    private var inboxAgeMaxMicroseconds: UInt64 = 0
    private var datagramsReadLate: UInt64 = 0

    init(_ configuration: MembershipConfiguration, now: Instant) {
        _configuration = Boxed(configuration)
        nextProbe = now
        nextDownProbe = now
        delayCountsFrom = now
    }

    var probeCount: Int { probes.count }
    var relayCount: Int { relays.count }
    var isUnwell: Bool { health >= configuration.unwellHealth }

    var nextDeadline: Instant {
        var deadline = min(nextProbe, nextDownProbe)
        for index in probes.indices { deadline = min(deadline, probes[index].next) }
        for relay in relays { deadline = min(deadline, relay.nackAt ?? relay.endsAt) }
        return deadline
    }

    /// Whether an open probe waits for this ack.
    func awaitsAck(_ sequence: UInt32, from id: NodeID) -> Bool {
        probes.contains { $0.sequence == sequence && $0.subject == id }
    }

    func report(to statistics: inout MembershipStatistics) {
        statistics.probesSent = probesSent
        statistics.probesFailed = probesFailed
        statistics.probesRescued = probesRescued
        statistics.indirectProbesRequested = indirectProbesRequested
        statistics.inboxAgeMaxMicroseconds = inboxAgeMaxMicroseconds
        statistics.datagramsReadLate = datagramsReadLate
    }

    /// Starts the timers when the node joins a cluster. They are random, so that nodes that join together do not probe
    /// together.
    mutating func start(now: Instant, using numbers: inout NumberSource) {
        let delay = UInt64.random(in: 1...configuration.probeIntervalMilliseconds, using: &numbers)
        nextProbe = now.advanced(byMilliseconds: delay)
        nextDownProbe = now.advanced(byMilliseconds: numbers.jittered(configuration.downProbeIntervalMilliseconds))
    }

    /// Ends the probes of a member that has restarted, and adds a new or returning member to the present round.
    mutating func note(_ change: MemberChange, using numbers: inout NumberSource) {
        let id = change.new.id
        if change.isRestart { cancelProbes(of: id) }
        if let old = change.old, old.isLiving || change.new.isTombstone { return }
        guard !probeOrder.isEmpty, !probeOrder.contains(id) else { return }
        probeOrder.insert(id, at: Int.random(in: 0...probeOrder.count, using: &numbers))
    }

    // MARK: Own probes

    /// Starts a probe, unless one of the same member is open. `isUrgent` starts the indirect probes at once.
    mutating func probe(
        _ id: NodeID,
        isUrgent: Bool = false,
        view: MemberView,
        now: Instant,
        using numbers: inout NumberSource,
        output: inout MembershipOutput
    ) {
        guard let peer = view.table[id], !peer.record.isTombstone else { return }
        if let open = probes.firstIndex(where: { $0.subject == id && $0.generation == peer.record.generation }) {
            if isUrgent, probes[open].indirectAt != nil {
                probeIndirectly(open, view: view, using: &numbers, output: &output)
            }
            return
        }
        guard probes.count < Self.probesMax else { return }
        let stretch = UInt64(health + 1)
        let probe = Probe(
            subject: id,
            generation: peer.record.generation,
            sequence: numbers.nextSequence(),
            sentAt: now,
            indirectAt: now.advanced(byMilliseconds: configuration.directTimeoutMilliseconds * stretch),
            endsAt: now.advanced(byMilliseconds: configuration.probeEndMilliseconds * stretch)
        )
        probes.append(probe)
        probesSent &+= 1
        // The ping carries the accusation, which gives the member the most time to refute it.
        var entries: [GossipEntry] = []
        if configuration.rules.tellsSuspectFirst {
            if let pendingDown = peer.pendingDown {
                entries = [.record(pendingDown.record, ageSeconds: pendingDown.ageSeconds)]
            } else if peer.record.liveness != .alive {
                entries = [view.entry(for: peer, now: now)]
            }
        }
        let ping = GossipProbe(sequence: probe.sequence, hash: view.gossipedHash)
        output.send(.ping(ping), to: peer.record, entries: entries)
        if isUrgent { probeIndirectly(probes.count - 1, view: view, using: &numbers, output: &output) }
    }

    mutating func cancelProbes(of id: NodeID) { probes.removeAll { $0.subject == id } }

    /// Repeats a probe's ping over TCP, and asks other members to ping its subject.
    private mutating func probeIndirectly(
        _ index: Int,
        view: MemberView,
        using numbers: inout NumberSource,
        output: inout MembershipOutput
    ) {
        let (subject, sequence) = (probes[index].subject, probes[index].sequence)
        if let record = view[subject] {
            let ping = GossipProbe(sequence: sequence, hash: view.gossipedHash)
            output.send(.ping(ping), to: record, route: .repeatOverTCP)
        }
        let candidates = view.table.indices {
            $0.record.liveness == .alive && !$0.record.isTombstone && $0.record.id != subject
        }
        let helpers = candidates.shuffled(using: &numbers).prefix(configuration.indirectProbeCount).map { view[$0] }
        probes[index].indirectAt = nil
        probes[index].helpers = helpers.map(\.id)
        probes[index].helperCount = helpers.count
        for helper in helpers {
            indirectProbesRequested &+= 1
            output.send(.pingRequest(sequence: sequence, subject: subject), to: helper)
        }
    }

    /// Ends the probe or relay that an ack answers. Returns the round trip in nanoseconds, if the ack measures one.
    mutating func receiveAck(
        _ sequence: UInt32,
        from id: NodeID,
        arrival: Arrival,
        output: inout MembershipOutput
    ) -> UInt64? {
        if let index = probes.firstIndex(where: { $0.sequence == sequence && $0.subject == id }) {
            let probe = succeed(index, at: arrival.time)
            if arrival.isStreamed { probesRescued &+= 1 }
            // The ack may answer the ping that was repeated over TCP together with the indirect probes.
            if arrival.isStreamed, probe.indirectAt == nil { return nil }
            return arrival.time.nanoseconds(since: probe.sentAt)
        }
        guard let index = relays.firstIndex(where: { $0.sequence == sequence && $0.subject == id }) else { return nil }
        let relay = relays.remove(at: index)
        output.send(
            .indirectAck(sequence: relay.requesterSequence),
            to: relay.requesterEndpoint,
            target: relay.requester
        )
        return arrival.time.nanoseconds(since: relay.sentAt)
    }

    /// Only a member that was asked for an indirect probe may acknowledge for the subject.
    mutating func receiveIndirectAck(_ sequence: UInt32, from helper: NodeID, arrival: Arrival) {
        guard let index = probes.firstIndex(where: { $0.sequence == sequence && $0.helpers.contains(helper) }) else {
            return
        }
        _ = succeed(index, at: arrival.time)
    }

    mutating func receiveNack(_ sequence: UInt32, from helper: NodeID) {
        for index in probes.indices where probes[index].sequence == sequence {
            probes[index].helpers.removeAll { $0 == helper }
        }
    }

    private mutating func succeed(_ index: Int, at arrived: Instant) -> Probe {
        if probes[index].endsAt > arrived { health = max(0, health - 1) }
        return probes.remove(at: index)
    }

    /// Ends the probes and relays that have timed out, and returns the members that this node now suspects.
    mutating func expire(view: MemberView, now: Instant, output: inout MembershipOutput) -> [NodeID] {
        expireRelays(now: now, output: &output)
        var failed: [NodeID] = []
        for index in probes.indices.reversed() where probes[index].failsAt <= now {
            guard !probes[index].extend(for: oldInbox, now: now) else { continue }
            let probe = probes.remove(at: index)
            guard let record = view[probe.subject], record.generation == probe.generation, record.isLiving else {
                continue
            }
            probesFailed &+= 1
            // Intermediaries that sent no `nack` worsen local health. Without intermediaries every failed probe does,
            // unless its subject was already suspected.
            if probe.helperCount > 0 {
                worsenHealth(by: probe.helpers.count)
            } else if record.liveness == .alive {
                worsenHealth(by: 1)
            }
            failed.append(probe.subject)
        }
        return failed
    }

    /// Starts the direct and indirect probes that are due. Returns the `down` member whose turn it was, if any.
    mutating func startDueProbes(
        view: MemberView,
        now: Instant,
        using numbers: inout NumberSource,
        output: inout MembershipOutput
    ) -> NodeID? {
        for index in probes.indices {
            guard let at = probes[index].indirectAt, at <= now else { continue }
            probeIndirectly(index, view: view, using: &numbers, output: &output)
        }
        if nextProbe <= now {
            nextProbe = now.advanced(byMilliseconds: configuration.probeIntervalMilliseconds * UInt64(health + 1))
            if let id = nextInProbeOrder(view: view, using: &numbers) {
                probe(id, view: view, now: now, using: &numbers, output: &output)
            }
        }
        guard nextDownProbe <= now else { return nil }
        nextDownProbe = now.advanced(byMilliseconds: numbers.jittered(configuration.downProbeIntervalMilliseconds))
        guard let id = chooseDownMember(view: view, using: &numbers) else { return nil }
        probe(id, view: view, now: now, using: &numbers, output: &output)
        return id
    }

    /// Each round visits every member once, in a new random order. That bounds the time until a member is probed.
    private mutating func nextInProbeOrder(view: MemberView, using numbers: inout NumberSource) -> NodeID? {
        for _ in 0..<2 {
            while let id = probeOrder.popLast() {
                if view[id]?.isLiving == true { return id }
            }
            probeOrder = view.livingOthers.map { view[$0].id }.shuffled(using: &numbers)
        }
        return nil
    }

    /// Chooses the down member that was tried least recently, on a tie the one lost last. The probability is min(1,
    /// down/alive), so that at least one side of a partition always tries.
    private func chooseDownMember(view: MemberView, using numbers: inout NumberSource) -> NodeID? {
        let downs = view.table.indices { $0.record.liveness == .down && !$0.record.isTombstone }
            .map { view.table.peers[$0] }
        guard !downs.isEmpty, Int.random(in: 0..<view.aliveCount, using: &numbers) < downs.count else { return nil }
        let zero = Instant(nanoseconds: 0)
        let chosen = downs.min {
            let left = $0.tried ?? zero
            let right = $1.tried ?? zero
            return left != right ? left < right : ($0.lost ?? zero) > ($1.lost ?? zero)
        }
        return chosen?.record.id
    }

    // MARK: Probes for others

    /// Pings a member at another member's request.
    mutating func relay(
        _ sequence: UInt32,
        to subject: NodeID,
        for requester: NodeID,
        at endpoint: Endpoint,
        view: MemberView,
        now: Instant,
        using numbers: inout NumberSource,
        output: inout MembershipOutput
    ) {
        // Only members may ask, so that an outsider cannot make this node ping a third party.
        guard view.stage == .joined, relays.count < Self.relaysMax, view.knows(requester), subject != view.own.id else {
            return
        }
        guard let record = view[subject] else {
            output.send(.nack(sequence: sequence), to: endpoint, target: requester)
            return
        }
        let left = configuration.probeEndMilliseconds - configuration.directTimeoutMilliseconds
        let relay = Relay(
            requester: requester,
            requesterEndpoint: endpoint,
            requesterSequence: sequence,
            subject: subject,
            sequence: numbers.nextSequence(),
            sentAt: now,
            nackAt: now.advanced(byMilliseconds: max(1, left * configuration.nackPercent / 100)),
            endsAt: now.advanced(byMilliseconds: max(2, left * UInt64(configuration.healthMax + 1)))
        )
        relays.append(relay)
        output.send(.ping(GossipProbe(sequence: relay.sequence, hash: view.gossipedHash)), to: record)
    }

    private mutating func expireRelays(now: Instant, output: inout MembershipOutput) {
        relays.removeAll { $0.endsAt <= now }
        for index in relays.indices {
            guard let nackAt = relays[index].nackAt, nackAt <= now else { continue }
            relays[index].nackAt = nil
            let relay = relays[index]
            output.send(.nack(sequence: relay.requesterSequence), to: relay.requesterEndpoint, target: relay.requester)
        }
    }

    // MARK: Local health

    mutating func worsenHealth(by amount: Int) { health = min(configuration.healthMax, health + amount) }

    /// A datagram that waited in the socket for over a quarter of the probe interval shows that this node is slow, as a
    /// late timer does.
    mutating func noteInboxAge(_ ageNanoseconds: UInt64, view: MemberView, now: Instant) {
        guard ageNanoseconds > 0, configuration.rules.noticesOwnPauses else { return }
        inboxAgeMaxMicroseconds = max(inboxAgeMaxMicroseconds, ageNanoseconds / 1000)
        guard ageNanoseconds / 1_000_000 > configuration.probeIntervalMilliseconds / 4 else { return }
        datagramsReadLate &+= 1
        guard view.stage == .joined else { return }
        oldInbox = (min(ageNanoseconds, view.suspicionMilliseconds * 1_000_000), now)
        noteLocalDelay(now)
    }

    /// Drops the open probes and relays after a pause of this process, because their timeouts prove nothing.
    mutating func notePause(now: Instant) {
        noteLocalDelay(now)
        probes.removeAll()
        relays.removeAll()
    }

    /// Worsens local health at most once per probe interval, since one pause delays many datagrams and timers.
    private mutating func noteLocalDelay(_ now: Instant) {
        guard delayCountsFrom <= now else { return }
        delayCountsFrom = now.advanced(byMilliseconds: configuration.probeIntervalMilliseconds)
        worsenHealth(by: 1)
    }
}
