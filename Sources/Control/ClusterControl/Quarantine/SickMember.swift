package import ClusterCore

/// A member that runs, but is far worse than the others.
package struct SickMember: Hashable, Sendable {
    package var id: NodeID
    package var name: String
    package var evidence: SickEvidence
    package var isQuarantined: Bool
    /// Why it cannot be quarantined.
    package var obstacle: String?
    /// It is quarantined, and its probes pass again.
    var isRecovering = false
    /// Its slices are copied to other nodes.
    var isOutOfRing = false
    /// Its slices are not copied, because the other nodes would evict items for them.
    var lacksRoom = false

    /// Why a drain could not end; nil if it could. The log's entries do not fit the packets that reach this member.
    var drainRefusal: AdminRefusal? {
        evidence.cause == .largePackets && !isRecovering ? .losesLargePackets(name: name) : nil
    }
}
