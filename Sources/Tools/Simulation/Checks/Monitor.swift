import CacheNode
import ClusterControl
import ClusterCore
import Membership
import PeerProtocol
import SliceTable

/// What is counted in a run, and what the faults so far excuse.
struct Monitor {
    var answers: UInt64 = 0
    var errors: UInt64 = 0
    /// Of the errors, those that a node sent. The others are slow misses.
    var errorReplies: UInt64 = 0
    var misses: UInt64 = 0
    var hasEvicted = false
    var refusals: [String] = []
    /// Nodes that a fault has affected since the cluster last settled.
    var impaired: Set<Int> = []
    /// Of those, nodes that have all their data but whose connections broke, so that their replicas may not count as in
    /// sync for a while. That alone loses nothing.
    var doubted: Set<Int> = []
    /// For each node that a fault has made a late replica while no node was impaired: until when its replicas may be out
    /// of sync. A node that fails before then may have the only copy of an item.
    var lateUntil: [Int: UInt64] = [:]
    var crashed: Set<Int> = []
    /// Nodes stopped in order since the cluster last settled. They hand off their slices, but leave fewer replicas.
    var stopped: Set<Int> = []
    /// Of those, nodes that come back with their items.
    var keeping: Set<Int> = []
    /// Members that were down when the cluster last settled, so that they had no copy of any slice.
    var absent: Set<Int> = []
    /// Nodes that were told to drain since their last start. They take no slices from others.
    var draining: Set<Int> = []
    /// When the cluster last settled.
    var calmSince: UInt64 = 0
    /// A step has begun a fault or a planned change since then.
    var isDisturbed = false
    /// When the sides of a split brain were last seen apart.
    var apartAt: UInt64 = 0
    /// More nodes are impaired than there are replicas beside the primary.
    var isLossAllowed = false
    /// A side of a split was discarded, and a member has been down since. Its return can empty further slices.
    var isMergeIncomplete = false
    /// The fewest replicas that the cluster may have been using since it last settled.
    var replicas = 0
    /// Some machine has been configured so that a side without a quorum may serve.
    var hasHadUnsafePolicy = false
    /// Machines whose directories were wiped or restored since the cluster last settled.
    var replacedDirectories: Set<Int> = []
    /// Committed entries may be gone: the log was forked by a restore, or founded anew.
    var isLogLost = false
    /// When that last ended.
    var logLostUntil: UInt64 = 0
    /// While a second cluster is allowed, the id of the first.
    var olderClusterID: UInt64?
    /// Nodes that were forgotten in their present generation, whose processes end when they hear of it.
    var forgotten: Set<Int> = []
    /// The highest epoch in which each slice was ever served.
    var served: [UInt32] = Array(repeating: 0, count: Slice.count)
    var looks: UInt64 = 0
    /// For each slice, since when it has had no primary; 0 while it is served.
    var bareSince: [UInt64] = Array(repeating: 0, count: Slice.count)
    /// The longest time for which a slice was not served since `beginTimes`, in milliseconds.
    var longestBareMilliseconds: UInt64 = 0
    /// The longest that a client of a node without faults waited for the answer to a write, in milliseconds, since then.
    var longestWriteMilliseconds: UInt64 = 0
    /// The same for a read.
    var longestReadMilliseconds: UInt64 = 0
    /// For each ring that a node had, by its hash: a hash of all its owners, and who had it.
    var rings: [UInt64: (owners: UInt64, node: String)] = [:]
    /// The version of each process's topology at the last check, by the process's number.
    var topologies: [Int: UInt64] = [:]
}

extension World {
    /// Whether only one side of a split may serve.
    var isSafe: Bool { isSafe(options.partition) && !monitor.hasHadUnsafePolicy && monitor.olderClusterID == nil }

    func isSafe(_ policy: PartitionPolicy) -> Bool { policy != .available }

    /// Whether more nodes are impaired than a slice has replicas beside its primary.
    ///
    /// A node that stops in order hands off all its slices, so stops alone lose nothing while any node is left. Those
    /// slices have one replica fewer until the cluster has settled.
    private var areReplicasExhausted: Bool {
        let hurt = monitor.impaired.subtracting(monitor.stopped).subtracting(monitor.doubted)
        let storing = members.map(\.index).filter { weight(of: $0) > 0 }
        if hurt.isEmpty, monitor.stopped.isEmpty || monitor.doubted.isEmpty {
            let down = monitor.absent.filter { nodes[$0].process == nil }
            let staying = Set(storing).subtracting(monitor.draining).subtracting(down)
            return monitor.stopped.isSuperset(of: staying) && !monitor.stopped.isSubset(of: monitor.keeping)
        }
        let late = monitor.lateUntil.filter { $0.value > time }.keys
        let failed = monitor.impaired.union(monitor.stopped).union(late)
        // A small cluster may have too few nodes for all replicas.
        return failed.count > min(monitor.replicas, storing.count - 1)
            || failed.union(monitor.absent).isSuperset(of: storing)
    }

    /// Checks the invariants that span all nodes.
    func checkInvariants() {
        if areReplicasExhausted { monitor.isLossAllowed = true }
        watchFaultScope()
        monitor.looks += 1
        if monitor.looks.isMultiple(of: 10) {
            watch.look()
            if isWorkloadRunning { _ = applies(.noCause, since: time) }
            advanceRemovals()
            for process in processes where process.isAlive { watchFalseMisses(at: process) }
            if isCalm(since: time) { history.noteCalm(at: time) }
        }
        guard monitor.looks.isMultiple(of: 2) else { return }
        for process in runningMembers { watchTier(of: process) }
        watchSplit()
        let serving = runningMembers.filter(isServing)
        if !serving.isEmpty { outageFlushes.servedAt = time }
        if let problem = intruder(among: serving) ?? mergedClusters() { fail(problem) }
        guard isSafe else { return }
        if let problem = secondCluster(among: serving) ?? outdatedProgram(among: serving) { fail(problem) }
        if let problem = doublePrimary() ?? unequalRing() { fail(problem) }
    }

    /// Finds slices with two primaries, epochs that decreased, and streams whose two ends disagree.
    private func doublePrimary() -> String? {
        var primaries: [Int32] = Array(repeating: -1, count: Slice.count)
        var served: [UInt32] = []
        swap(&served, &monitor.served)
        var problem: String?
        for (index, node) in nodes.enumerated() {
            guard node.isMember, let process = node.process, isServing(process) else { continue }
            process.shards.withEach { shard in
                if shard.counters.sumMismatches > 0, problem == nil {
                    problem = "STREAM SUM: \(node.name) applied other writes than it was sent"
                }
                shard.servedSlices { slice, epoch in
                    if primaries[slice] >= 0, problem == nil {
                        problem =
                            "TWO HOLDERS: slice \(slice) is served by \(nodes[Int(primaries[slice])].name)"
                            + " and \(node.name) (epoch \(epoch))"
                    }
                    primaries[slice] = Int32(index)
                    if epoch < served[slice], !monitor.isLogLost, problem == nil {
                        problem =
                            "EPOCH FELL: \(node.name) serves slice \(slice) in epoch \(epoch) after \(served[slice])"
                    }
                    served[slice] = max(served[slice], epoch)
                }
            }
        }
        swap(&served, &monitor.served)
        if isWorkloadRunning { noteBare(primaries) }
        return problem
    }

    /// Tracks since when each slice has had no primary.
    private func noteBare(_ primaries: [Int32]) {
        var bareSince: [UInt64] = []
        swap(&bareSince, &monitor.bareSince)
        var longest: UInt64 = 0
        for slice in 0..<Slice.count {
            if primaries[slice] < 0 {
                if bareSince[slice] == 0 { bareSince[slice] = time }
            } else if bareSince[slice] != 0 {
                longest = max(longest, time - bareSince[slice])
                bareSince[slice] = 0
            }
        }
        swap(&bareSince, &monitor.bareSince)
        monitor.longestBareMilliseconds = max(monitor.longestBareMilliseconds, longest / 1_000_000)
    }

    /// Restarts the measurement of request latencies and of times without a primary.
    func beginTimes() {
        monitor.longestBareMilliseconds = 0
        (monitor.longestWriteMilliseconds, monitor.longestReadMilliseconds) = (0, 0)
        for slice in 0..<Slice.count where monitor.bareSince[slice] != 0 { monitor.bareSince[slice] = time }
    }

    /// Fails where clients waited longer, or slices were without a primary for longer, than `limit` milliseconds.
    func checkTimes(_ limit: UInt64) {
        let bare = monitor.bareSince.filter { $0 != 0 }.min().map { (time - $0) / 1_000_000 } ?? 0
        let longest = max(bare, monitor.longestBareMilliseconds)
        if longest > limit { fail(.quality(.wait), "P6: a slice had no holder for \(longest) ms, more than \(limit)") }
        if monitor.longestWriteMilliseconds > limit {
            fail(.quality(.wait), "P6: a write took \(monitor.longestWriteMilliseconds) ms, more than \(limit)")
        }
    }

    /// Fails if a read took longer than `limit` milliseconds.
    func checkReadTimes(_ limit: UInt64) {
        log("the slowest read took \(monitor.longestReadMilliseconds) ms")
        guard monitor.longestReadMilliseconds > limit else { return }
        fail(.quality(.wait), "SLOW READ: a read took \(monitor.longestReadMilliseconds) ms, more than \(limit)")
    }

    /// Finds two nodes whose rings have the same hash but different owners.
    private func unequalRing() -> String? {
        for process in runningMembers where process.isAlive {
            let topology = process.control.topology
            guard monitor.topologies[process.number] != topology.version else { continue }
            let names = Dictionary(uniqueKeysWithValues: topology.peers.map { ($0.number, $0.nodeGeneration.node) })
            // A member whose generation is over here is about to be replaced.
            guard let owners = Self.owners(topology.desired, names) else { continue }
            monitor.topologies[process.number] = topology.version
            if let known = monitor.rings[topology.ringHash] {
                guard known.owners == owners else {
                    return "A6: \(process.node.name) and \(known.node) have one ring hash and other owners"
                }
            } else {
                monitor.rings[topology.ringHash] = (owners, process.node.name)
            }
        }
        return nil
    }

    /// A hash of all owners by their ids; nil where one has none.
    static func owners(_ desired: [PeerNumber], _ names: [PeerNumber: NodeID]) -> UInt64? {
        var sum: UInt64 = 0
        var last: (number: PeerNumber, id: NodeID)?
        for number in desired {
            if last?.number != number {
                guard let id = names[number] else { return nil }
                last = (number, id)
            }
            if let last { sum = KeyHash.fold(sum ^ last.id.low, last.id.high | 1) }
        }
        return sum
    }

    func observe(_ event: ControlEvent, _ process: Process) {
        guard process.node.isMember else { return }
        watch.note(event)
        switch event {
        case .leaseGained: process.hasHadLease = true
        // Without a wipe or a restore, neither has a cause, and neither excuses anything.
        case .recovered, .forkDetected:
            if !monitor.replacedDirectories.isEmpty { excuseLostLog() }
        case .forgetsAbsent(let name): checkForgetting(of: name, at: process)
        case .separated: noteFork(at: process)
        case .membership(let event): watchReturns(event, at: process)
        case .quarantined(let name, let evidence): checkQuarantine(of: name, evidence, at: process)
        case .drained:
            process.drainFinished = true
            checkDrain(process)
        case .late(let name) where monitor.impaired.isEmpty:
            // The event is reported at most once a second.
            if let index = nodes.firstIndex(where: { $0.name == name }),
                faults.isFaulty(index) || faults.isFaulty(process.node.index)
            {
                monitor.lateUntil[index] = time + 1_500_000_000
            }
        // A side that continued without a quorum discards its data when it rejoins, so its writes are lost.
        case .rejoins:
            process.hasRejoined = true
            // The side with the quorum can be discarded too. It may have emptied the other side's slices before that forked.
            let since = process.forkedAt.take() ?? (isSplit ? history.lastCalmTime : nil)
            if let since, !isSafe { history.discardMisses(since: since) }
            if !isSafe { (monitor.isLossAllowed, monitor.isMergeIncomplete) = (true, true) }
        default: break
        }
    }

    /// Checks a completed drain: the node serves nothing, and the slices that others serve are fully replicated there.
    /// A slice without a primary is in a handoff between two others, which must be complete when the node exits.
    private func checkDrain(_ process: Process) {
        var lacking = 0
        let others = runningMembers.filter { $0.isAlive && $0 !== process }
        let desired = min(monitor.replicas, others.count { weight(of: $0.node.index) > 0 } - 1)
        process.shards.withEach { shard in shard.servedSlices { _, _ in lacking += 1 } }
        process.awaitedSlices = Set(0..<Slice.count)
        for other in others {
            other.shards.withEach { shard in
                shard.servedSlices { slice, _ in
                    process.awaitedSlices.remove(slice)
                    if (shard.replicas(of: slice)?.count ?? 0) < desired { lacking += 1 }
                }
            }
        }
        if lacking > 0, monitor.impaired.isEmpty {
            fail("A9: the drain of \(process.node.name) is done, but \(lacking) slices are not full elsewhere")
        }
    }

    /// The drained node has exited, so the slices that were unserved at the end of its drain must have a primary.
    func checkArrivals(_ process: Process) {
        for other in runningMembers where other.isAlive && other !== process {
            other.shards.withEach { shard in shard.servedSlices { slice, _ in process.awaitedSlices.remove(slice) } }
        }
        if !process.awaitedSlices.isEmpty, monitor.impaired.isEmpty {
            fail("A9: \(process.node.name) was drained, and nobody serves \(process.awaitedSlices.count) slices")
        }
    }

    // MARK: - Settling

    /// Describes why the cluster has not settled in its desired placement; nil if it has.
    package func unrest() -> String? {
        let alive = runningMembers
        guard !alive.isEmpty else { return "nobody is there" }
        // Data that packet loss has delayed can still get a node fenced.
        let isLate = connections.contains { connection in
            connection.atOpener.isOpen && connection.atAcceptor.isOpen
                && max(connection.atOpener.lastArrival, connection.atAcceptor.lastArrival) > time + 50_000_000
        }
        if isLate { return "packets are late" }
        if hasDiskTrouble(since: time) { return "a disk is slow or fails" }
        if let process = relayUser { return "\(process.node.name) uses a relay" }
        if let gateway = endingGateway { return "\(gateway.name) is stopping or restarting" }
        if let seed = seedAwaitedByGateway { return "a new gateway waits for \(seed.name)" }
        if let node = nodes.first(where: { $0.handoff != nil }) { return "\(node.name) is restarting" }
        var ring: UInt64?
        var held = 0
        for process in alive {
            if process.isPaused { return "\(process.node.name) is paused" }
            let snapshot = process.control.snapshot(now: now(process))
            if !process.control.quarantinedNodes.isEmpty { return "a node is quarantined" }
            guard case .joined = snapshot.phase else { return "\(process.node.name) has not joined" }
            guard snapshot.lifecycle == .up else { return "\(process.node.name) is \(snapshot.lifecycle)" }
            guard snapshot.hasLease else { return "\(process.node.name) has no lease" }
            // Until the voters are complete, one node's failure can cost the log its quorum.
            guard process.control.cluster.hasAllVoters else { return "\(process.node.name) misses voters" }
            if let ring, ring != snapshot.ringHash { return "\(process.node.name) has another ring" }
            ring = snapshot.ringHash
            // Only the member itself clears the flag, so it stays in the record of one that has ended.
            if let damped = snapshot.members.first(where: { $0.record.isDamped && $0.record.isLiving }) {
                return "\(damped.record.name) is damped"
            }
            let living = snapshot.members.count { $0.record.isLiving }
            if living != alive.count { return "\(process.node.name) sees \(living) of \(alive.count) members" }
            var census = ShardCensus()
            process.shards.withEach {
                $0.count(
                    topology: process.control.topology,
                    desiredOwnerCount: process.control.topology.ownerCount,
                    into: &census
                )
            }
            if census.settled != census.primaries {
                return
                    "\(process.node.name): of \(census.primaries) slices \(census.settled) settled, \(census.moving) moving,"
                    + " \(census.underReplicated) short"
            }
            held += census.primaries
        }
        if held != Slice.count { return "\(held) slices are held" }
        return disagreement(alive) ?? missingReplica(alive) ?? alive.lazy.compactMap(pendingRemoval).first
    }

    /// The removal of a late replica that is proposed but not applied yet. Its slice is about to be under-replicated.
    private func pendingRemoval(at process: Process) -> String? {
        let desired = process.control.topology.ownerCount
        var found: Int?
        process.shards.withEach { shard in
            shard.servedSlices { slice, _ in
                guard shard.proposal(of: slice)?.kind == .drop, let replicas = shard.replicas(of: slice) else { return }
                if replicas.count < desired { found = slice }
            }
        }
        return found.map { "\(process.node.name) is removing a replica that slice \($0) needs" }
    }

    /// Finds a replica that the log lists as in sync, but that lacks data.
    private func missingReplica(_ alive: [Process]) -> String? {
        for process in alive {
            let topology = process.control.topology
            var missing: (slice: Int, at: Process)?
            process.shards.withEach { shard in
                shard.servedSlices { slice, _ in
                    for peer in shard.replicas(of: slice) ?? [] where missing == nil {
                        guard let nodeGeneration = topology.peer(peer)?.nodeGeneration,
                            let other = alive.first(where: { $0.node.id == nodeGeneration.node })
                        else { continue }
                        if !other.shards.withShard(other.shards.index(of: slice), { $0.isEqual(slice) }) {
                            missing = (slice, other)
                        }
                    }
                }
            }
            if let (slice, other) = missing {
                let state = other.shards.withShard(other.shards.index(of: slice)) { $0.describe(slice) }
                return
                    "\(process.node.name) counts on a copy of slice \(slice) at \(other.node.name), which has \(state)"
            }
        }
        return nil
    }

    /// Finds a node whose view of a slice's primary is wrong.
    private func disagreement(_ alive: [Process]) -> String? {
        var primaries: [NodeGeneration?] = Array(repeating: nil, count: Slice.count)
        for process in alive {
            let own = NodeGeneration(node: process.node.id, generation: process.generation)
            process.shards.withEach { $0.servedSlices { slice, _ in primaries[slice] = own } }
        }
        for process in alive {
            let topology = process.control.topology
            var wrong = 0
            for slice in 0..<Slice.count {
                let number = topology.primaries[slice]
                if topology.peer(number)?.nodeGeneration != primaries[slice] { wrong += 1 }
            }
            if wrong > 0 { return "\(process.node.name) is wrong about the holders of \(wrong) slices" }
        }
        return nil
    }

    /// Logs every node's role for the first few unserved slices.
    func describeBare() {
        let alive = runningMembers
        var held: [Bool] = Array(repeating: false, count: Slice.count)
        for process in alive where isServing(process) {
            process.shards.withEach { shard in shard.servedSlices { slice, _ in held[slice] = true } }
        }
        for process in alive {
            let topology = process.control.topology
            let unsettled = held.indices.first { slice in
                process.shards.withShard(process.shards.index(of: slice)) { shard in
                    shard.replicas(of: slice).map { $0.count + 1 != topology.ownerCount } ?? false
                        || (shard.serves(slice) && topology.desiredOwners(of: slice).first != topology.own)
                }
            }
            if let unsettled { describe(unsettled, alive) }
        }
        for slice in held.indices.filter({ !held[$0] }).prefix(3) {
            log("nobody serves slice \(slice)")
            describe(slice, alive)
        }
    }

    func describe(_ slice: Int, _ alive: [Process]) {
        log("slice \(slice)")
        for process in alive {
            let topology = process.control.topology
            let role = process.shards.withShard(process.shards.index(of: slice)) { $0.describe(slice) }
            let primary = topology.peer(topology.primaries[slice])?.name ?? "\(topology.primaries[slice].value)"
            log("    \(process.node.name): \(role); recorded: \(topology.epochs[slice]) \(primary)")
        }
    }

    /// Waits until the cluster has settled. Fails if that takes longer than `limit` milliseconds.
    package func settle(within limit: UInt64) {
        var last: String?
        // A cluster that may go on without a quorum has done so by then.
        let patience = time + 8_000_000_000
        // A released node returns to the ring only with the next tick. Until then the smaller ring looks settled.
        var ringsFollowAt = time
        let isDone = run(atMostMilliseconds: limit) {
            if time >= patience { repeatNeededStarts() }
            if runningMembers.contains(where: { !$0.control.quarantinedNodes.isEmpty }) {
                ringsFollowAt = time + 200_000_000
            }
            last = unrest() ?? (time < ringsFollowAt ? "a quarantine has just ended" : nil)
            return last == nil
        }
        guard isDone else {
            fail(.liveness, "NOT SETTLED after \(limit) ms: \(last ?? "")")
            describeBare()
            return
        }
        log("all is well")
        monitor.impaired = []
        monitor.doubted = []
        monitor.crashed = []
        monitor.stopped = []
        monitor.absent = Set(members.filter { $0.process == nil }.map(\.index))
        monitor.calmSince = time
        monitor.isDisturbed = hasSlowThreads || nodes.contains { $0.syncMilliseconds > 0 }
        let member = runningMembers[0]
        beginFaultPeriod(member.control.topology)
        let emptyIndices = (0..<Slice.count).map { member.control.cluster.emptyIndex(of: $0) }
        losses.settle(emptyIndices: emptyIndices, isLossAllowed: monitor.isLossAllowed, at: time)
        endSplit()
        if runningMembers.count == members.count { monitor.isMergeIncomplete = false }
        monitor.isLossAllowed = isSplit || monitor.isMergeIncomplete
        monitor.replicas = (members.map(\.replicas) + runningMembers.map { $0.control.replicas }).min() ?? 0
        endRecovery()
        // A script may crash a node again before the next regular look.
        watch.look()
    }
}
