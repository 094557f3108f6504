import CacheStore
package import ClusterCore
package import PeerProtocol
package import SliceTable

// The replication plane's commands to a shard.

extension ShardPlane {
    // MARK: - This node

    /// Adopts a new generation of this node.
    package mutating func begin(_ nodeGeneration: NodeGeneration) { core.begin(nodeGeneration) }

    /// Adopts a new ring.
    package mutating func follow(_ topology: Topology) {
        core.follow(topology)
        features.follow(core.placement)
    }

    package mutating func adoptCacheAside(of topology: Topology, _ context: Context) {
        features.adoptCacheAside(of: topology, core, context)
    }

    /// Records how far the node has applied the log. The slices' views follow.
    ///
    /// - Parameter boundary: the first slice whose view follows only under a later hold of the lock.
    package mutating func noteApplied(_ index: UInt64, logNumber: Int = 0, below boundary: Int? = nil) {
        core.noteApplied(AppliedLog.Position(index: index, logNumber: logNumber), below: boundary)
    }

    /// See `ReplicationCommand.flush`.
    package mutating func flush(by rule: FlushRule, _ turn: inout Turn) { features.flush(by: rule, &core, &turn) }

    /// Begins to hand off all slices, and accepts no new ones.
    package mutating func stop() {
        core.placement.stop()
        core.schedule.markAllDue()
        core.states.stopReading()
    }

    mutating func setQuarantined(_ isQuarantined: Bool) {
        core.placement.isQuarantined = isQuarantined
        core.schedule.markAllDue()
    }

    /// Makes a checkpoint and stops serving all slices. Both happen under one acquisition of the shard's lock, so the
    /// checkpoint has every write that this node ever acknowledged.
    ///
    /// - Parameter spare: an empty store, which is exchanged for the shard's. Unmapping takes long, so the caller destroys
    ///   that one after it has released the lock.
    mutating func checkpoint(exchanging spare: inout Shard, _ turn: inout Turn) -> (image: ShardImage, part: [UInt8]) {
        let part = ShardCheckpoint.encode(core, features, turn.context)
        let image = core.store.image
        if core.configuration.clusterRules.checkpointEndsService {
            swap(&core.store, &spare)
            forgetSlices(&turn)
        }
        return (image, part)
    }

    /// See `ShardCheckpoint.restore`.
    mutating func restore(_ part: Range<Int>, from reader: inout ByteReader, now: Instant) throws(MalformedBytes) {
        try ShardCheckpoint.restore(part, from: &reader, &features, &core, now: now)
    }

    /// Visits the slices that may have been written since the previous call, each with the version of its newest write and
    /// whether a write still waits for replicas.
    mutating func newestWrites(_ visit: (_ slice: Int, _ version: UInt64, _ isPending: Bool) -> Void) {
        for local in core.states.takeWritable() {
            let slice = core.states[local].number
            core.counters.visitedSlices += 1
            visit(slice, core.store.row(slice).pointee.newest, primary.replies.oldestVersion(local) != .max)
        }
    }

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
        if let slot { primary.noteReader(slot, isReader: readsReplicas && !isStopping) }
        let oldSlot = core.peers.slot(of: peer)
        let isChanged = core.peers.update(
            peer,
            nodeGeneration,
            slot: slot,
            isReachable: isReachable,
            // Neither is given slices. But a quarantined node may not know of it yet, and still answer reads.
            isStopping: isStopping || isQuarantined,
            isQuarantined: isQuarantined && !isStopping,
            now: now
        )
        core.followPeers()
        if isChanged, isStopping { primary.resyncs.slots.notePlannedStop(now: now) }
        if isChanged { for slot in [oldSlot, slot] { core.schedule.markDue(peer, slot: slot) } }
    }

    /// Removes a member's generation that has ended. No more frames can arrive from it.
    package mutating func forgetPeer(_ peer: PeerNumber, _ turn: inout Turn) {
        core.peers.markUnreachable(peer, now: turn.now.instant)
        interrupt(peer, &turn)
        core.schedule.markDue(peer, slot: core.peers.slot(of: peer))
        core.peers.remove(peer)
    }

    /// Restarts all streams with a member after a connection has closed. Frames in either direction may be lost.
    package mutating func interrupt(_ peer: PeerNumber, _ turn: inout Turn) {
        guard let node = core.peers[peer]?.nodeGeneration.node else { return }
        let mayHaveStreams = core.peers.takeStreams(to: peer)
        for local in core.states.involved {
            let slice = core.states[local]
            if core.states.source(local) == peer {
                slice.noteBreak(of: node, now: turn.now.instant)
            } else if !mayHaveStreams || !core.states.roles(local).contains(.leads) {
                continue
            }
            guard let index = slice.state.streams.all.firstIndex(where: { $0.peer == peer }) else { continue }
            let change = slice.beginChange()
            change.state.endStream(at: index)
            reconcile(change, &turn)
        }
    }

    /// Records that a member was late for some slice of this node. For a while, replies wait only briefly for it.
    package mutating func noteLate(_ peer: PeerNumber, now: Instant) { core.peers.noteLate(peer, now: now) }

    // MARK: - Reads at replicas

    /// Records that the node has applied all that a quorum of voters had stored after the round began.
    package mutating func confirmRound(_ number: UInt64) { replica.failover.confirm(number) }

    /// Adds the primaries whose slices clients read here to `demand`.
    mutating func beginReadRequest(now: Instant, _ demand: inout PermitDemand) {
        core.states.beginPermitRequest(now: now, &demand)
    }

    package mutating func take(_ permit: ReadPermit, from primary: NodeSlot) { core.states.take(permit, from: primary) }

    /// Voids the read permits that were requested until now, which may have run out during a pause.
    package mutating func voidReadPermits(now: Instant) { core.states.voidPermits(now: now) }

    /// See `PrimarySide.permitReads`.
    package mutating func permitReads(at replica: NodeSlot, _ request: ReadRequest, _ now: Now) -> UInt64? {
        primary.permitReads(at: replica, request, core, now)
    }

    /// Records that a replica has applied the log up to an index. Replies no longer wait for it where it knows of its
    /// removal.
    package mutating func noteReader(_ replica: NodeSlot, _ request: ReadRequest, _ turn: inout Turn) {
        for slice in primary.noteReader(replica, request) {
            reconcile(core.slice(slice).beginChange(), &turn)
        }
    }

    /// Whether the log takes the slice from this node, which may have answered reads of it.
    package func isLeaving(_ slice: Int, _ view: SliceView) -> Bool {
        guard case .nearest = core.configuration.reads, let own = view.own else { return false }
        return core.slice(slice).view.row.inSync.contains(own) && !view.isInSync
    }
}
