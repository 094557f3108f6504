package import ClusterCore

/// The latest quarantine in the log, from cluster version 4 on. It applies to all generations of its node.
package struct Quarantine: Hashable, Sendable {
    package var node: NodeID
    package var evidence: SickEvidence
    /// How many quarantines of the same node came shortly before it.
    package var relapses: UInt8
    /// False once it has been lifted.
    package var isActive = true

    package init(node: NodeID, evidence: SickEvidence, relapses: UInt8 = 0) {
        self.node = node
        self.evidence = evidence
        self.relapses = relapses
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        node = try reader.nodeID()
        evidence = try SickEvidence(&reader)
        relapses = try reader.integer()
        let flag: UInt8 = try reader.integer()
        guard flag < 2 else { throw MalformedBytes() }
        isActive = flag == 1
    }

    func append(to buffer: inout ByteBuffer) {
        buffer.append(node)
        evidence.append(to: &buffer)
        buffer.append(relapses)
        buffer.append(isActive ? 1 as UInt8 : 0)
    }
}

/// What the log still assigns to the quarantined node.
package struct QuarantinedSlices: Hashable, Sendable {
    /// Slices that no other node has in sync.
    package var lastCopies = 0
    /// Other slices that it serves or has not released yet.
    package var primaries = 0
    package var replicas = 0

    package init() {}
}

extension SliceTable {
    package var quarantinedNode: NodeID? { quarantine.flatMap { $0.isActive ? $0.node : nil } }

    /// Looks at all rows.
    package var quarantinedSlices: QuarantinedSlices {
        var slices = QuarantinedSlices()
        guard let node = quarantinedNode, let slot = slot(of: node) else { return slices }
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
