package import ClusterCore

/// The latest quarantine of a node. It applies to all generations of that node.
package struct Quarantine: Hashable, Sendable {
    package enum State: UInt8, Sendable {
        case lifted
        /// Each member takes the node out of its ring after the re-replication delay. Only logs of version 4 have it.
        case timed
        /// The node stays in the ring, so its slices are not copied to other nodes.
        case inRing
        /// The same after the re-replication delay, because the other nodes have no room for its items.
        case lacksRoom
        case outOfRing
    }

    /// The most nodes that are quarantined at a time.
    package static let activeMax = 4
    /// The table keeps so many lifted quarantines, to recognize relapses.
    static let liftedMax = 8

    package var node: NodeID
    package var evidence: SickEvidence
    /// How many quarantines of the same node came shortly before it.
    package var relapses: UInt8
    package var state: State

    package var isActive: Bool { state != .lifted }

    package init(node: NodeID, evidence: SickEvidence, relapses: UInt8 = 0, state: State = .inRing) {
        self.node = node
        self.evidence = evidence
        self.relapses = relapses
        self.state = state
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        node = try reader.nodeID()
        evidence = try SickEvidence(&reader)
        relapses = try reader.integer()
        guard let state = State(rawValue: try reader.integer()) else { throw MalformedBytes() }
        self.state = state
    }

    /// The layout is the id, and then cause, percentage, relapses and state, each a `u8`. A table ends with up to 12.
    func append(to buffer: inout ByteBuffer) {
        buffer.append(node)
        evidence.append(to: &buffer)
        buffer.append(relapses)
        buffer.append(state.rawValue)
    }
}

/// What the log still assigns to a quarantined node.
package struct QuarantinedSlices: Hashable, Sendable {
    /// Slices that no other node has in sync.
    package var lastCopies = 0
    /// Other slices that it serves or has not released yet.
    package var primaries = 0
    package var replicas = 0

    package init() {}
}

extension SliceTable {
    package var quarantinedNodes: [NodeID] { quarantines.filter(\.isActive).map(\.node) }

    package func isQuarantined(_ node: NodeID) -> Bool { quarantines.contains { $0.isActive && $0.node == node } }

    /// Applies a `quarantine` entry.
    mutating func record(_ new: Quarantine) {
        let allowsSeveral = quarantinesMax > 1
        if !isQuarantined(new.node) {
            // A decision about the ring must not renew a quarantine that was lifted just before it.
            guard new.state != .lacksRoom, new.state != .outOfRing,
                quarantinedNodes.count < (allowsSeveral ? Quarantine.activeMax : 1)
            else { return }
        }
        quarantines.removeAll { $0.node == new.node || !allowsSeveral }
        quarantines.append(new)
        if quarantines.count(where: { !$0.isActive }) > Quarantine.liftedMax,
            let oldest = quarantines.firstIndex(where: { !$0.isActive })
        {
            quarantines.remove(at: oldest)
        }
    }

    /// Looks at all rows.
    package func quarantinedSlices(of node: NodeID) -> QuarantinedSlices {
        var slices = QuarantinedSlices()
        guard let slot = slot(of: node) else { return slices }
        for slice in 0..<sliceCount {
            let row = self[slice]
            if row.hasLastCopy(at: slot) {
                slices.lastCopies += 1
            } else if row.primary == slot || row.previous == slot {
                slices.primaries += 1
            } else if row.inSync.contains(slot) {
                slices.replicas += 1
            }
        }
        return slices
    }
}

extension SliceRow {
    /// Whether only that node has the slice, in its present generation or in one that has ended.
    func hasLastCopy(at slot: NodeSlot) -> Bool { primary == slot && inSync.removing(slot).isEmpty }
}
