package import CacheStore
package import ClusterCore
import PeerProtocol
import SliceTable

// Everything that is done to the shards other than clients' requests: one thread, one value.
//
//   control plane ──commands──▶ replication plane ──▶ shards: the log, the ring, members, timers, resyncs
//                 ◀──signals───
//
// This work grows with the data and takes the shards' locks, so it is kept from the thread that renews the lease. To the
// cluster, a replication plane that is behind looks like a node that has not received the latest entries of the log.

package struct ReplicationPlane: ~Copyable {
    /// How often deadlines are checked: while something waits, while clients are active, and otherwise.
    static let busyMilliseconds: UInt64 = 10
    static let activeMilliseconds: UInt64 = 60
    static let idleMilliseconds: UInt64 = 240
    /// How often the sweep of flushes by prefix goes on. Longer steps would keep a core from the workers.
    private static let sweepMilliseconds: UInt64 = 2
    /// How often a summary is sent if only the items have changed.
    private static let summaryMilliseconds: UInt64 = 50

    private let shards: ShardTable
    private let configuration: ReplicationConfiguration
    private var nodeGeneration: NodeGeneration
    private var ring: Topology
    /// How far the shards have applied the log, on which fork, and in which of this node's logs.
    private var applied: (index: UInt64, branch: UInt64, logNumber: Int) = (0, 0, 0)
    /// See `ItemRepairer.branch`.
    private var repairBranch: UInt64? {
        didSet {
            let branch = repairBranch
            if branch != oldValue { shards.withEach { $0.features.setRepairBranch(branch) } }
        }
    }
    /// Whether this generation has a slot there. Otherwise its applied index would count for the slot's next generation.
    private var hasSlot = false
    private var tableCount: UInt64 = 0
    private var writes = WriteHistory()
    private var isStopping = false
    private var hasCheckpoint = false
    private var pacer: ResyncPacer
    private var latency = LatencyWatch()
    private var diskWatch = DiskWatch()
    private var summary = ShardSummary()
    /// Whether the last `awaits` signal has named a member, so that the end of the wait has to be reported.
    private var hasReportedWaits = false
    /// Nil without a disk tier, and after the checkpoint.
    private var diskWork: DiskWork?
    /// The shard that asks for parts first next time.
    private var firstShard = 0

    private var isBusy = true
    /// The time between ticks while it is busy.
    private var busyIntervalMilliseconds = Self.busyMilliseconds
    private var tickedAt = Instant(nanoseconds: 0)
    private var sweepAt = Instant.distantFuture
    private var workersActiveAt = Instant(nanoseconds: 0)
    private var due = (
        latency: Instant(nanoseconds: 0), summary: Instant(nanoseconds: 0), reads: Instant(nanoseconds: 0)
    )

    package init(
        shards: ShardTable,
        nodeGeneration: NodeGeneration,
        topology: Topology,
        configuration: ReplicationConfiguration
    ) {
        self.shards = shards
        self.nodeGeneration = nodeGeneration
        self.configuration = configuration
        ring = topology
        pacer = ResyncPacer(windowBytes: configuration.resyncWindowBytes)
        diskWork = shards.makeDiskWork()
        // When kept items were written is unknown, so the first sample gives them the latest possible index.
        if configuration.clusterRules.checkpointCountsAsWritten { writes.advance(to: shards.restoredIndex) }
        shards.withEach { $0.begin(nodeGeneration) }
    }

    package var resyncWindowBytes: Int { pacer.windowBytes }
    package var resyncBackoffCount: UInt64 { pacer.backoffCount }

    // MARK: - Commands

    package mutating func carryOut(_ command: ReplicationCommand, _ turn: inout Turn) {
        revokeGrants(before: command, &turn)
        let now = turn.now.instant
        switch command {
        case .begin(let nodeGeneration):
            self.nodeGeneration = nodeGeneration
            shards.withEach { $0.begin(nodeGeneration) }
        case .peer(let peer):
            shards.withEach {
                $0.setPeer(
                    peer.number,
                    peer.nodeGeneration,
                    slot: peer.slot,
                    isReachable: peer.isReachable,
                    isStopping: peer.isStopping,
                    readsReplicas: peer.readsReplicas,
                    isQuarantined: peer.isQuarantined,
                    now: now
                )
            }
            // A node that catches up with the log would otherwise wait for this one's permits after removals long ago.
            if peer.isReachable, let slot = peer.slot { reportApplied(to: slot, askedAt: nil, &turn) }
        case .forget(let peer): shards.withEach { $0.forgetPeer(peer, &turn) }
        case .interrupt(let peer): shards.withEach { $0.interrupt(peer, &turn) }
        case .removalsNeedConfirmation(let isOn): shards.withEach { $0.core.peers.removals.needsConfirmation = isOn }
        case .mayRemoveReplicas(let peer, let end): shards.withEach { $0.core.peers.removals.confirm(peer, until: end) }
        case .roundTrips(let milliseconds): shards.withEach { $0.core.peers.roundTrips = milliseconds }
        case .ring(let topology):
            ring = topology
            shards.withEach { $0.follow(topology) }
        case .cacheAside(let topology): shards.withEach { $0.adoptCacheAside(of: topology, turn.context) }
        case .itemRules(let rules): shards.withEach { $0.store.itemRules = rules }
        case .compression(let mode): shards.withEach { $0.store.compression = mode }
        case .reservations(let map): shards.withEach { $0.store.reservations = map }
        case .clockAhead(let isAhead): shards.withEach { $0.features.setClockAhead(isAhead) }
        case .table(let table, let slices, let logNumber):
            if !hasCheckpoint { follow(table, slices, logNumber: logNumber, &turn) }
        case .flush(let rule): shards.withEach { $0.flush(by: rule, &turn) }
        case .leaseGained: busyIntervalMilliseconds = Self.busyMilliseconds
        case .stop:
            isStopping = true
            shards.withEach { $0.stop() }
        case .quarantine(let isOn): shards.withEach { $0.setQuarantined(isOn) }
        case .checkpoint:
            (hasCheckpoint, diskWork, repairBranch) = (true, nil, nil)
            let origin = StoreCheckpoint.Origin(
                nodeGeneration: nodeGeneration,
                branch: applied.branch,
                appliedIndex: applied.index,
                clusterMilliseconds: turn.now.unixMilliseconds
            )
            let checkpoint = shards.checkpoint(origin, &turn)
            turn.signals.append(.checkpoint(checkpoint))
        case .forgetSlices:
            shards.disk?.disown()
            repairBranch = nil
            shards.withEach { $0.forgetSlices(&turn) }
        case .forgetWrites:
            sampleWrites()
            writes.reset()
        case .voidReadPermits(let instant): shards.withEach { $0.voidReadPermits(now: instant) }
        case .moveFlushDeadlines(let milliseconds):
            shards.withEach { $0.store.moveFlushDeadlines(backByMilliseconds: milliseconds) }
        case .discardItems(let seconds):
            for slice in 0..<Slice.count {
                shards.withShard(shards.index(of: slice)) { $0.store.discard(slice: slice, expiringFrom: seconds) }
            }
        case .readRequest(let request, let peer, let slot): return receive(request, from: peer, in: slot, &turn)
        case .readPermit(let permit, let primary): return shards.withEach { $0.take(permit, from: primary) }
        case .readRoundsConfirmed(let rounds):
            for round in rounds {
                shards.withShard(shards.index(of: round.firstSlice)) { $0.confirmRound(round.number) }
            }
            return
        case .rebalanceRate(let bytesPerSecond): pacer.bytesPerSecond = bytesPerSecond
        case .ask(let question, let logNumber):
            turn.signals.append(.answer(question, answer(question, now: now), logNumber: logNumber))
        case .confirm(let number): turn.signals.append(.confirmed(number))
        case .endLocalReads: break
        }
        isBusy = true
    }

    private func revokeGrants(before command: ReplicationCommand, _ turn: inout Turn) {
        switch command {
        case .stop, .endLocalReads: if configuration.rules.generationsOutlastLeases { shards.holders.end(&turn) }
        case .flush, .cacheAside, .itemRules, .discardItems:
            shards.withEach { $0.features.willChangeAllKeys(&$0.core, &turn) }
        default: break
        }
    }

    private mutating func follow(_ table: SliceTable, _ changed: [Int]?, logNumber: Int, _ turn: inout Turn) {
        sampleWrites()
        writes.advance(to: table.appliedIndex)
        // Until all shards have the table, the store has items of two branches.
        if table.branches.branchID != applied.branch {
            shards.disk?.setLabel(nil)
            repairBranch = nil
        }
        applied = (table.appliedIndex, table.branches.branchID, logNumber)
        tableCount += 1
        let own = table.slot(of: nodeGeneration)
        hasSlot = own != nil
        var rest = (changed ?? Array(0..<Slice.count))[...]
        // The present and the desired nodes of the slices that this node has left. Any of them may be the next primary.
        var left: Set<NodeSlot> = []
        let ring = ring
        // Emptying a slice takes as long as it has items, and with a disk it has tens of times as many.
        let slicesPerStep = shards.disk == nil ? ShardPlane.slicesPerStep : ShardPlane.slicesPerStep / 16
        while let first = rest.first {
            let index = shards.index(of: first)
            let slices = rest.prefix(slicesPerStep).prefix { shards.index(of: $0) == index }
            rest = rest.dropFirst(slices.count)
            let boundary = rest.first.flatMap { shards.index(of: $0) == index ? $0 : nil }
            shards.step(index) { shard in
                shard.noteApplied(table.appliedIndex, logNumber: logNumber, below: boundary)
                for slice in slices {
                    let view = table.view(of: slice, in: own)
                    if shard.isLeaving(slice, view) {
                        left.formUnion(view.row.inSync)
                        left.formUnion(ring.desiredOwners(of: slice).compactMap { shard.core.peers.slot(of: $0) })
                    }
                    shard.apply(view, to: slice, &turn)
                    // A new log knows none of the open proposals.
                    guard changed == nil, shard.core.states.roles(shard.core.local(slice)).contains(.leads),
                        let proposal = shard.proposal(of: slice)
                    else { continue }
                    turn.signals.append(.proposes(proposal, slice: slice, logNumber: logNumber))
                }
            }
        }
        if own != nil {
            shards.disk?.setLabel(DiskLabel(branch: applied.branch, appliedIndex: applied.index))
            repairBranch = applied.branch
        }
        // They need not wait until this node's read permit has expired.
        for slot in left.sorted() { reportApplied(to: slot, askedAt: nil, &turn) }
    }

    private mutating func sampleWrites() {
        shards.withEach { shard in shard.newestWrites { writes.note($0, newest: $1, isPending: $2) } }
    }

    private mutating func answer(_ question: SliceQuestion, now: Instant) -> [Range<Int>] {
        switch question {
        case .doubtful:
            var slices: [Range<Int>] = []
            shards.withEach { shard in shard.doubtful(now) { slices.add($0) } }
            return slices
        case .written(let index, _):
            sampleWrites()
            return writes.slices(writtenAfter: index)
        }
    }

    // MARK: - Read permits

    private mutating func requestReads(_ turn: inout Turn) {
        let now = turn.now.instant
        var demand = PermitDemand()
        shards.withEach { $0.beginReadRequest(now: now, &demand) }
        let primaries = demand.primaries(in: ring, shards.withShard(0) { $0.core.peers })
        // The idle interval is longer than a permit.
        if !primaries.isEmpty { noteWorkers(activeAt: now) }
        for primary in primaries { reportApplied(to: primary, askedAt: now, &turn) }
    }

    private func reportApplied(to primary: NodeSlot, askedAt: Instant?, _ turn: inout Turn) {
        guard hasSlot else { return }
        let request = ReadRequest(
            askedAt: askedAt,
            appliedIndex: applied.index,
            branch: applied.branch,
            milliseconds: UInt16(clamping: configuration.readMilliseconds)
        )
        turn.signals.append(.readRequest(request, to: primary, logNumber: applied.logNumber))
    }

    private func receive(_ request: ReadRequest, from peer: PeerNumber, in slot: NodeSlot, _ turn: inout Turn) {
        shards.withEach { $0.noteReader(slot, request, &turn) }
        guard let askedAt = request.askedAt, turn.mayServe, !isStopping else { return }
        let now = turn.now
        var settled = UInt64.max
        for index in 0..<shards.count {
            let version = shards.withShard(index) { $0.permitReads(at: slot, request, now) }
            guard let version else { return }
            settled = min(settled, version)
        }
        let permit = ReadPermit(askedAt: askedAt, settledVersion: settled, unixMilliseconds: now.unixMilliseconds)
        turn.signals.append(.readPermit(permit, to: peer, logNumber: applied.logNumber))
    }

    // MARK: - Time

    /// Whether the next tick is far away. A worker that has work must then wake this thread.
    package var isIdle: Bool {
        !isBusy && workersActiveAt.advanced(byMilliseconds: Self.activeMilliseconds) <= tickedAt
    }

    /// Takes the time of the workers' last event-loop iteration that may have executed a request.
    package mutating func noteWorkers(activeAt instant: Instant) { workersActiveAt = max(workersActiveAt, instant) }

    package var nextDeadline: Instant { min(nextTick, sweepAt, diskWork?.nextDeadline ?? .distantFuture) }

    private var nextTick: Instant {
        let interval = isBusy ? busyIntervalMilliseconds : isIdle ? Self.idleMilliseconds : Self.activeMilliseconds
        return tickedAt.advanced(byMilliseconds: interval)
    }

    /// The shell calls it in every event-loop iteration, after the commands and frames.
    ///
    /// - Parameter latencies: of all client requests so far; evaluated a few times a second.
    package mutating func advance(latencies: () -> Latencies, _ turn: inout Turn) {
        let now = turn.now.instant
        if nextTick <= now {
            if due.latency <= now { note(latencies(), now: now) }
            tick(&turn)
        }
        if sweepAt <= now { sweep(now) }
        diskWork?.advance(shards, &turn)
        moveSlices(&turn)
    }

    private mutating func sweep(_ now: Instant) {
        var hasRules = false
        for index in 0..<shards.count {
            var goesOn = true
            while goesOn {
                shards.step(index) { shard in
                    goesOn = shard.features.sweep(&shard.core, now: now)
                    if !goesOn, !shard.core.store.flushRules.isEmpty { hasRules = true }
                }
            }
        }
        sweepAt = hasRules ? now.advanced(byMilliseconds: Self.sweepMilliseconds) : .distantFuture
    }

    /// As `DataPlane.takeDiskRead`, for background work.
    package mutating func takeDiskRead() -> DiskRead? { diskWork?.takeRead() }

    /// `advance` uses the bytes.
    package mutating func finishDiskRead(_ id: UInt64, _ bytes: UnsafeRawBufferPointer?, _ turn: inout Turn) {
        diskWork?.finishRead(id, bytes)
    }

    private mutating func note(_ latencies: Latencies, now: Instant) {
        due.latency = now.advanced(byMilliseconds: LatencyWatch.intervalMilliseconds)
        var all = LatencyHistogram()
        for kind in Latencies.Kind.allCases { all.add(latencies[kind]) }
        latency.note(count: all.count, nanoseconds: all.nanoseconds)
    }

    private mutating func tick(_ turn: inout Turn) {
        let now = turn.now.instant
        tickedAt = now
        var late: Set<PeerNumber> = []
        var awaited: [PeerNumber: Instant] = [:]
        var (wantsLease, isQuiet, doClientsWait, pace) = (false, true, false, ClusterPace())
        var (replicaWaits, hasRules) = (ReplicaWaits(), false)
        var fresh = ShardSummary()
        fresh.tables = tableCount
        fresh.hasLocalReads = shards.holders.advance(turn.context) && configuration.rules.generationsOutlastLeases
        if !hasCheckpoint { fresh.disk = diskWatch.sample(shards, now: now) }
        let (progress, areClientsSlow, ring) = (shards.replicaProgress, latency.areClientsSlow, ring)
        for index in 0..<shards.count {
            var pass = shards.step(index) { shard in
                shard.core.peers.adopt(progress)
                shard.primary.resyncs.areClientsSlow = areClientsSlow
                return shard.beginTick(late: &late, &turn)
            }
            while shards.step(index, { $0.continueTick(&pass, &turn) }) {}
        }
        shards.withEach { shard in
            wantsLease = shard.core.peers.takeWantsLease() || wantsLease
            awaited.merge(shard.core.peers.removals.takeWaits(), uniquingKeysWith: min)
            replicaWaits.add(shard.core, replying: shard.primary.replies.waiting, now: now)
            isQuiet = isQuiet && shard.isQuiet
            hasRules = hasRules || !shard.core.store.flushRules.isEmpty
            doClientsWait = doClientsWait || shard.primary.replies.count > 0
            pace = ClusterPace(members: shard.core.peers.members.count + 1)
            shard.count(topology: ring, desiredOwnerCount: ring.ownerCount, into: &fresh.census)
            let statistics = shard.store.statistics
            fresh.items += statistics.items
            fresh.bytes += statistics.bytes
        }
        if hasRules { sweepAt = min(sweepAt, now) }
        fresh.blockedWrites = replicaWaits.blockedWrites
        for peer in late.sorted() {
            shards.withEach { $0.noteLate(peer, now: now) }
            turn.signals.append(.late(peer))
        }
        if hasReportedWaits || !awaited.isEmpty { turn.signals.append(.awaits(awaited)) }
        hasReportedWaits = !awaited.isEmpty
        if wantsLease { turn.signals.append(.wantsLease) }
        // Slices that change now will probably change again in a moment.
        let isMoving =
            fresh.tables != summary.tables || fresh.census != summary.census
            || fresh.hasLocalReads != summary.hasLocalReads
        let isBalancing = shards.balanceMemory(now: turn.now)
        isBusy = isBalancing || !isQuiet || isMoving
        // Without a lease no slice gets further, and the cause may be that all members are busy.
        let unhurried = pace.isLarge && !turn.mayServe ? Self.idleMilliseconds : pace.tickMilliseconds
        busyIntervalMilliseconds = isBalancing || (doClientsWait && turn.mayServe) ? Self.busyMilliseconds : unhurried
        if isMoving || (fresh != summary && due.summary <= now) {
            summary = fresh
            due.summary = now.advanced(byMilliseconds: Self.summaryMilliseconds)
            turn.signals.append(.summary(fresh))
        }
        if configuration.reads == .nearest, !isStopping, due.reads <= now {
            due.reads = now.advanced(byMilliseconds: configuration.readRequestMilliseconds)
            requestReads(&turn)
        }
    }

    /// Offers slices for which a slot has become free, and asks for as many parts as the window allows.
    private mutating func moveSlices(_ turn: inout Turn) {
        let now = turn.now.instant
        var (requestedBytes, waitingCount, receivedBytes, isCongested) = (0, 0, 0, latency.areClientsSlow)
        shards.withEach { shard in
            shard.startResyncs(&turn)
            requestedBytes += shard.replica.resyncs.pulls.requestedBytes
            waitingCount += shard.replica.resyncs.pulls.waitingCount
            let arrivals = shard.replica.resyncs.takeArrivals()
            receivedBytes += arrivals.bytes
            isCongested = isCongested || arrivals.isCongested
        }
        pacer.noteReceived(bytes: receivedBytes, isCongested: isCongested, now: now)
        guard waitingCount > 0 else { return }
        isBusy = true
        var allowance = Int.max
        if configuration.rules.resyncsWithinWindow {
            allowance = pacer.allowance(requestedBytes: requestedBytes, now: now)
        }
        if let disk = shards.disk, disk.pressure(now: now) != .none { allowance = 0 }
        let first = firstShard
        for offset in 0..<shards.count {
            let index = (first + offset) % shards.count
            if allowance > 0 { firstShard = index + 1 }
            shards.withShard(index) { $0.pullParts(allowance: &allowance, &turn) }
        }
    }
}
