import CacheStore
package import ClusterCore
import PeerProtocol
package import SliceTable

// What the control plane tells a shard and asks of it, and the clock's turn.

extension ShardPlane {
    // MARK: - Members

    /// This node has another life from now on.
    package mutating func begin(_ life: Life) { self.life = life }

    /// Tells where the log's table has a member's life, whether anything reaches it, and whether it is about to stop.
    package mutating func setPeer(
        _ peer: PeerNumber,
        _ life: Life,
        slot: NodeSlot?,
        isReachable: Bool,
        isStopping: Bool = false,
        readsCopies: Bool = false,
        now: Instant
    ) {
        // Of one that has ended it counts what it was.
        if let slot { readers.note(slot, isReader: readsCopies && !isStopping) }
        let known = peers[peer]
        let told = (life, slot, isReachable, isStopping)
        if let known, (known.life, known.slot, known.isReachable, known.isStopping) == told { return }
        if let slot, known?.slot != slot {
            while peerFigures.count <= Int(slot) { peerFigures.append(PeerFigures()) }
            peerFigures[Int(slot)] = PeerFigures()
        }
        peers[peer] = PeerDirectory.Peer(
            life: life,
            slot: slot,
            isReachable: isReachable,
            unreachableSince: isReachable ? nil : known?.unreachableSince ?? now,
            isStopping: isStopping
        )
        areAllDue = true
    }

    /// A member's life is over: nothing can come from it.
    package mutating func forgetPeer(_ peer: PeerNumber, _ turn: inout Turn) {
        peers[peer]?.isReachable = false
        interrupt(peer, &turn)
        peers[peer] = nil
    }

    /// What passed between this shard and a member; nothing once its life has ended.
    package func figures(of peer: PeerNumber) -> PeerFigures {
        peers.slot(of: peer).map { peerFigures[Int($0)] } ?? PeerFigures()
    }

    /// A connection with a member ended: what was on its way to it or from it may be lost, so all streams begin anew.
    package mutating func interrupt(_ peer: PeerNumber, _ turn: inout Turn) {
        guard let node = peers[peer]?.life.node else { return }
        for local in 0..<slices.count {
            let state = states + local
            let slice = slices.lowerBound + local
            if state.pointee.source?.peer == peer { state.pointee.keeper.noteBreak(of: node, now: turn.now.instant) }
            guard let index = state.pointee.streams.firstIndex(where: { $0.peer == peer }) else { continue }
            end(slice, stream: index)
            settle(slice, &turn)
        }
    }

    /// The ring has changed.
    package mutating func follow(_ topology: Topology) {
        wish = (topology.own, topology.copies, topology.wanted)
        areAllDue = true
    }

    /// The node has applied the log up to here; views follow.
    package mutating func noteApplied(_ index: UInt64) { appliedIndex = index }

    /// Begins to give away what it has, and takes nothing more.
    package mutating func stop() {
        isStopping = true
        areAllDue = true
        for local in 0..<slices.count { refreshCopy(local) }
    }

    /// The node comes to another log with nothing: what it was for its slices means nothing there.
    package mutating func forgetSlices(_ turn: inout Turn) {
        for slice in slices {
            lose(slice, &turn)
            leaveStream(slice)
            states[slice - slices.lowerBound] = SliceState()
            refreshService(slice - slices.lowerBound)
        }
        // Slots and indices are others there.
        reading = CopyReading(slices: slices.count, configuration)
        readers = ReaderWatch(configuration)
    }

    /// Whether something waits for the node's lease to be renewed, once.
    package mutating func takeWantsLease() -> Bool {
        defer { wantsLease = false }
        return wantsLease
    }

    /// Visits each slice with the version of its newest write, and whether a write still waits for replicas.
    package func newestWrites(_ visit: (_ slice: Int, _ version: UInt64, _ isPending: Bool) -> Void) {
        for slice in slices {
            visit(slice, store.row(slice).pointee.newest, underWay[slice - slices.lowerBound] != .max)
        }
    }

    /// What the slice wants recorded.
    package func proposal(of slice: Int) -> SliceTenure.Proposal? {
        states[slice - slices.lowerBound].keeper.proposal
    }

    // MARK: - Time

    /// Deadlines, retries, and housekeeping in bounded steps. `late` gets members for which answers have waited too long.
    package mutating func advance(late: inout Set<PeerNumber>, _ turn: inout Turn) {
        let now = turn.now.instant
        // Most have been answered long ago, which is known without a look at their states.
        if configuration.rules.readsAwaitReplicas {
            waiting.removeAll { [underWay, slices] in underWay[$0 - slices.lowerBound] == .max }
        }
        var index = 0
        while index < waiting.count {
            let slice = waiting[index]
            complete(slice, &turn)
            let state = states + (slice - slices.lowerBound)
            guard let first = state.pointee.answers.first else {
                waiting.swapAt(index, waiting.count - 1)
                waiting.removeLast()
                continue
            }
            if findLate(state.pointee, first, now, &late) { settle(slice, &turn) }
            index += 1
        }
        refreshLateness(turn.context)
        if turn.mayServe != couldServe {
            couldServe = turn.mayServe
            areAllDue = true
        }
        if areAllDue {
            areAllDue = false
            for slice in slices { settle(slice, &turn) }
        } else if dueCount > 0 {
            for local in 0..<slices.count {
                switch due[local] {
                case Waiting.nothing.rawValue: continue
                case Waiting.place.rawValue where learnerCount >= configuration.learnersMax: continue
                default: lookAgain(slices.lowerBound + local, &turn)
                }
            }
        }
        if !readers.isEmpty { readers.advance(to: now) }
        advanceDrops()
        tellAccesses(now, &turn)
        // As much a second, however often it comes.
        let turns = Int(clamping: now.milliseconds(since: min(advancedAt, now)) / 10)
        advancedAt = now
        store.advance(now: turn.now, budget: 256 * max(1, min(turns, 8)))
    }

    /// Notes for whom an answer has waited too long; whether one of them was known to be late, so that the slice goes on
    /// without it now.
    private func findLate(
        _ state: borrowing SliceState,
        _ answer: PendingAnswer,
        _ now: Instant,
        _ late: inout Set<PeerNumber>
    ) -> Bool {
        let waited = now.milliseconds(since: answer.since)
        guard waited >= configuration.lateDeadlineMilliseconds, !state.awaitsReaders else { return false }
        var isKnown = false
        for follower in state.keeper.followers
        where follower.acknowledged.map({ $0 < answer.position }) ?? true
            && state.view.row.copies.contains(follower.copy)
        {
            let peer = peers[slot: follower.copy]
            guard peer.isLate || waited >= configuration.writeDeadlineMilliseconds else { continue }
            late.insert(peer.number)
            isKnown = isKnown || peer.isLate
        }
        return isKnown
    }

    /// Whether nothing waits for the clock but housekeeping.
    package var isQuiet: Bool { waiting.isEmpty && dueCount == 0 && dropping.isEmpty && !areAllDue }

    private mutating func lookAgain(_ slice: Int, _ turn: inout Turn) {
        let state = states + (slice - slices.lowerBound)
        let overdue = state.pointee.streams.firstIndex { stream in
            guard case .offered(_, let since) = stream.state else { return false }
            return turn.now.instant.milliseconds(since: since) >= configuration.offerMilliseconds
        }
        if let overdue { end(slice, stream: overdue) }
        settle(slice, &turn)
    }

    /// A member was late for some slice of this node: for a while answers wait for it a moment only.
    package mutating func noteLate(_ peer: PeerNumber, now: Instant) {
        peers[peer]?.lateAt = now
    }

    private mutating func refreshLateness(_ context: Context) {
        for (number, peer) in peers.members {
            var isLate = false
            if let since = peer.unreachableSince { isLate = isOverdue(since, context) }
            if let at = peer.lateAt {
                let isOver = context.now.instant.milliseconds(since: at) >= configuration.lateMilliseconds
                if isOver { peers[number]?.lateAt = nil }
                // The lease tells whether it is the other that is late, or this node that is cut off.
                let renewed = at.advanced(byMilliseconds: configuration.leaseMilliseconds)
                isLate = isLate || (!isOver && (peer.isLate || context.leaseUntil >= renewed))
                if !isLate, !isOver { wantsLease = true }
            }
            guard isLate != peer.isLate else { continue }
            peers[number]?.isLate = isLate
            areAllDue = true
        }
    }

    private mutating func advanceDrops() {
        guard let slice = dropping.last else { return }
        if store.drop(slice: slice, limit: 512) { dropping.removeLast() }
    }

    /// Visits slices of which this node's copy may lack writes that clients have seen.
    package func doubtful(_ now: Instant, _ visit: (Int) -> Void) {
        for local in 0..<slices.count {
            let state = states + local
            // Whoever is reachable gives signs of life.
            let isDoubtful = state.pointee.keeper.isDoubtful(
                state.pointee.view,
                after: configuration.writeDeadlineMilliseconds
            ) { node in
                peers.members.values.first { $0.life.node == node }.map { $0.unreachableSince ?? now }
                    ?? Instant(nanoseconds: 0)
            }
            if isDoubtful { visit(slices.lowerBound + local) }
        }
    }

    // MARK: - What operators see

    /// Counts of this shard's slices and items.
    package struct Census: Counts {
        package var held = 0
        package var copies = 0
        package var settled = 0
        package var moving = 0
        package var short = 0
        /// Slices for which the log names this node in any way.
        package var engaged = 0

        package init() {}
    }

    /// Adds this shard's counts. `copiesWanted` is how many owners a slice can have at the moment.
    package mutating func count(topology: Topology, copiesWanted: Int, into census: inout Census) {
        if let last = lastCensus, last.revision == revision, last.topology == topology.version,
            last.copiesWanted == copiesWanted
        {
            census.add(last.census)
            return
        }
        let fresh = self.census(topology, copiesWanted)
        lastCensus = (revision, topology.version, copiesWanted, fresh)
        census.add(fresh)
    }

    private func census(_ topology: Topology, _ copiesWanted: Int) -> Census {
        var census = Census()
        for local in 0..<slices.count {
            let view = states[local].view
            guard let own = view.own else { continue }
            let hasCopy = view.row.copies.contains(own)
            if hasCopy || view.isPrevious { census.engaged += 1 }
            if hasCopy { census.copies += 1 }
            guard servedEpochs[local] > 0 else { continue }
            census.held += 1
            if view.row.copies.count < copiesWanted { census.short += 1 }
            let isFirst = topology.wantedOwners(of: slices.lowerBound + local).first == topology.own
            if learnerCounts[local] > 0 || !isFirst || !view.isHolder {
                census.moving += 1
            } else if view.row.copies.count >= copiesWanted {
                census.settled += 1
            }
        }
        return census
    }

    /// What this node is for the slice, for a reader of a simulated run.
    package func describe(_ slice: Int) -> String {
        let state = states[slice - slices.lowerBound]
        let row = state.view.row
        return "own \(state.view.own.map { "\($0)" } ?? "-"), serves \(state.keeper.servingEpoch), row \(row.epoch): "
            + "holder \(row.holder.map { "\($0)" } ?? "-"), previous \(row.previous.map { "\($0)" } ?? "-"), "
            + "copies \(row.copies.slots)\(state.view.areEarlierOver ? "" : ", earlier ones not over"), streams \(state.streams.map { "\($0.copy):\($0.isLearning ? "l" : "f")" }), "
            + "proposal \(state.keeper.proposal.map { "\($0.kind) \($0.copy)" } ?? "-"), "
            + "source \(state.source.map { "\($0.peer.value)\($0.confirmed == nil ? "" : " l")" } ?? "-"), "
            + "mark \(state.keeper.mark.position), answers \(state.answers.count), due \(due[slice - slices.lowerBound]), "
            + "peers \(peers.members.sorted { $0.key < $1.key }.map { "\($0.key.value):\($0.value.slot.map { "\($0)" } ?? "-")\($0.value.isReachable ? "" : " away")" })"
    }

    /// Visits every slice that this node serves, with its epoch.
    package func holdings(_ visit: (Int, UInt32) -> Void) {
        for local in 0..<slices.count where servedEpochs[local] != 0 {
            visit(slices.lowerBound + local, servedEpochs[local])
        }
    }

    /// Whether this node serves the slice, given a lease.
    package func serves(_ slice: Int) -> Bool { servedEpochs[slice - slices.lowerBound] > 0 }

    /// The copies that the slice's writes wait for; nil where this node does not serve it.
    package func copies(of slice: Int) -> [PeerNumber]? {
        let local = slice - slices.lowerBound
        guard servedEpochs[local] > 0 else { return nil }
        return states[local].keeper.awaitedCopies(states[local].view).map { peers[slot: $0].number }
    }

    /// Whether this node has all that the slice's holder has.
    package func isEqual(_ slice: Int) -> Bool {
        let state = states + (slice - slices.lowerBound)
        return state.pointee.source.map { $0.confirmed == nil } ?? false
    }
}
