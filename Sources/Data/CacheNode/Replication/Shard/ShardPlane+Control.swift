import CacheStore
package import ClusterCore
import PeerProtocol
package import SliceTable

// The replication plane's commands and queries to a shard.

extension ShardPlane {
    // MARK: - Members

    /// Updates a member's slot in the log's table, whether it is reachable, and whether it is about to stop.
    package mutating func setPeer(
        _ peer: PeerNumber,
        _ nodeGeneration: NodeGeneration,
        slot: NodeSlot?,
        isReachable: Bool,
        isStopping: Bool = false,
        readsReplicas: Bool = false,
        isQuarantined: Bool = false,
        now: Instant
    ) {
        // A fenced member has no slot, and keeps its last recorded status.
        if let slot { readers.note(slot, isReader: readsReplicas && !isStopping) }
        let oldSlot = peers.slot(of: peer)
        let isChanged = peers.update(
            peer,
            nodeGeneration,
            slot: slot,
            isReachable: isReachable,
            // Neither is given slices. But a quarantined node may not know of it yet, and still answer reads.
            isStopping: isStopping || isQuarantined,
            now: now
        )
        if isChanged, isStopping { notePlannedStop(now: now) }
        if isChanged { for slot in [oldSlot, slot] { schedule.markDue(peer, slot: slot) } }
    }

    /// Removes a member's generation that has ended. No more frames can arrive from it.
    package mutating func forgetPeer(_ peer: PeerNumber, _ turn: inout Turn) {
        peers.markUnreachable(peer)
        interrupt(peer, &turn)
        schedule.markDue(peer, slot: peers.slot(of: peer))
        peers.remove(peer)
    }

    /// This shard's replication statistics for a member; empty once its generation has ended.
    package func statistics(of peer: PeerNumber) -> PeerStatistics { peers.statistics(of: peer) }

    /// A connection with a member has closed. Frames in either direction may be lost, so all streams with it restart.
    package mutating func interrupt(_ peer: PeerNumber, _ turn: inout Turn) {
        guard let node = peers[peer]?.nodeGeneration.node else { return }
        let mayHaveStreams = peers.takeStreams(to: peer)
        for local in roles.involved where (mayHaveStreams && roles.leads(local)) || accesses.source(local) == peer {
            let state = states + local
            let slice = slices.lowerBound + local
            if state.pointee.source?.peer == peer { state.pointee.keeper.noteBreak(of: node, now: turn.now.instant) }
            guard let index = state.pointee.streams.all.firstIndex(where: { $0.peer == peer }) else { continue }
            end(slice, stream: index)
            settle(slice, &turn)
        }
    }

    /// Resets all slices when the node joins another log, in which its former roles and items are invalid.
    package mutating func forgetSlices(_ turn: inout Turn) {
        for slice in slices {
            lose(slice, &turn)
            leaveStream(slice)
            states[slice - slices.lowerBound] = SliceState()
            requests.restart(slice, at: Instant(nanoseconds: 0))
            refreshService(slice - slices.lowerBound)
        }
        // The new log has different slots and indices.
        reading = ReplicaReading(slices: slices.count, configuration)
        readers = ReaderWatch(configuration)
    }

    /// Returns whether something waits for a lease renewal, and clears the flag.
    package mutating func takeWantsLease() -> Bool { peers.takeWantsLease() }

    /// The log entry that the slice proposes, if any.
    package func proposal(of slice: Int) -> ServingState.Proposal? {
        states[slice - slices.lowerBound].keeper.proposal
    }

    // MARK: - Late replicas

    /// Takes `ShardTable.replicaProgress`.
    package mutating func adopt(_ progress: ReplicaProgress) { peers.adopt(progress) }

    /// A member was late for some slice of this node. For a while, replies wait only briefly for it.
    package mutating func noteLate(_ peer: PeerNumber, now: Instant) { peers.noteLate(peer, now: now) }

    /// Visits slices of which this node's replica may lack writes that clients have seen.
    package func doubtful(_ now: Instant, _ visit: (Int) -> Void) {
        for local in 0..<slices.count {
            let state = states + local
            // A reachable member counts as heard from just now.
            let isDoubtful = state.pointee.keeper.isDoubtful(
                state.pointee.view,
                after: configuration.writeDeadlineMilliseconds
            ) { peers.lastHeard(from: $0, now: now) }
            if isDoubtful { visit(slices.lowerBound + local) }
        }
    }

    // MARK: - What operators see

    /// Counts of this shard's slices and items.
    package struct Census: Counts, Equatable {
        package var primaries = 0
        package var storedSlices = 0
        package var settled = 0
        package var moving = 0
        package var underReplicated = 0
        /// Slices for which the log names this node in any way.
        package var engaged = 0

        package init() {}
    }

    /// The longest that an answer has waited for replicas.
    package var longestPauseNanoseconds: UInt64 { replies.longestWaitNanoseconds }

    func takeCensus(_ topology: Topology, _ desiredOwnerCount: Int) -> Census {
        var census = Census()
        for local in roles.involved {
            if roles.isEngaged(local) { census.engaged += 1 }
            if roles.isReplica(local) { census.storedSlices += 1 }
            guard services.epoch(local) > 0 else { continue }
            census.primaries += 1
            if roles.inSyncCount(local) < desiredOwnerCount { census.underReplicated += 1 }
            let isFirst = topology.desired[(slices.lowerBound + local) * topology.ownerCount] == topology.own
            if resyncs.isResyncing(local) || roles.isComparing(local) || !isFirst || !roles.isPrimary(local) {
                census.moving += 1
            } else if roles.inSyncCount(local) >= desiredOwnerCount {
                census.settled += 1
            }
        }
        return census
    }

    /// Describes this node's role in the slice, for simulator traces.
    package func describe(_ slice: Int) -> String {
        let state = states[slice - slices.lowerBound]
        let row = state.view.row
        return "own \(state.view.own.map { "\($0)" } ?? "-"), serves \(state.keeper.servingEpoch), row \(row.epoch): "
            + "holder \(row.primary.map { "\($0)" } ?? "-"), previous \(row.previous.map { "\($0)" } ?? "-"), "
            + "copies \(row.inSync.slots)\(state.view.areEarlierOver ? "" : ", earlier ones not over"), streams \(state.streams.all.map { "\($0.replica):\($0.isResyncing ? "l" : "f")" }), "
            + "proposal \(state.keeper.proposal.map { "\($0.kind) \($0.replica)" } ?? "-"), "
            + "source \(state.source.map { "\($0.peer.value)\($0.resync == nil ? "" : " l")" } ?? "-"), "
            + "mark \(state.keeper.watermark.position), answers \(state.answers.count), due \(schedule[slice - slices.lowerBound].rawValue), "
            + "peers \(peers.members.sorted { $0.key < $1.key }.map { "\($0.key.value):\($0.value.slot.map { "\($0)" } ?? "-")\($0.value.isReachable ? "" : " away")" })"
    }

    /// Visits every slice that this node serves, with its epoch.
    package func servedSlices(_ visit: (Int, UInt32) -> Void) {
        for local in 0..<slices.count where services.epoch(local) != 0 {
            visit(slices.lowerBound + local, services.epoch(local))
        }
    }

    /// Whether this node serves the slice, given a lease.
    package func serves(_ slice: Int) -> Bool { services.epoch(slice - slices.lowerBound) > 0 }

    /// The replicas that the slice's writes wait for; nil where this node does not serve it.
    package func replicas(of slice: Int) -> [PeerNumber]? {
        let local = slice - slices.lowerBound
        guard services.epoch(local) > 0 else { return nil }
        return states[local].keeper.awaitedReplicas(states[local].view).map { peers[slot: $0].number }
    }

    /// Whether this node has all that the slice's primary has.
    package func isEqual(_ slice: Int) -> Bool {
        let state = states + (slice - slices.lowerBound)
        return state.pointee.source.map { $0.resync == nil } ?? false
    }
}
