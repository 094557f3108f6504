package import ClusterCore
package import Raft
package import SliceTable

/// A message of the cluster log. It may be lost, duplicated, delayed or reordered.
package struct ClusterLogMessage: Hashable, Sendable {
    /// The branch that the sender is in; 0 where it has no log yet.
    package var branch: UInt64
    package var content: ClusterLogContent
    /// It travels beside the encoded message, in the fields of its frame.
    package var stamp: LogStamp?

    package init(branch: UInt64, _ content: ClusterLogContent, stamp: LogStamp? = nil) {
        self.stamp = stamp
        self.branch = branch
        self.content = content
    }
}

/// A message that a part of the log wants to send. `ClusterLog` adds the branch and the stamp.
struct OutgoingMessage: Hashable, Sendable {
    var content: ClusterLogContent
    var receiver: NodeID

    init(_ content: ClusterLogContent, to receiver: NodeID) {
        self.content = content
        self.receiver = receiver
    }
}

package enum ClusterLogContent: Hashable, Sendable {
    /// Between voters, including prospective ones.
    case raft(RaftMessage)
    /// From every node to all voters. `isVoting`: whether the sender takes itself for one. `isStranded`: whether it had a
    /// lease and has none now.
    case ping(number: UInt64, isVoting: Bool, isStranded: Bool)
    case pong(LeasePong)
    /// From a voter to the leader.
    case silences(SilenceReport)
    /// A long poll for the committed entries after an index, or for the snapshot that covers them, starting at a byte
    /// offset.
    case pull(after: UInt64, snapshotIndex: UInt64, snapshotBytes: UInt64)
    /// A reply to a pull that redirects it to one of these nodes.
    case voters([NodeID])
    /// Committed entries.
    case entries(LogSegment)
    /// Sent instead of entries that have been compacted.
    case snapshot(SnapshotPart)
    /// The sender hears no quorum, and has applied the log up to an index.
    case lonely(appliedIndex: UInt64)
    /// Asks for the receiver's branch. The reply repeats the number.
    case inquiry(UInt64)
    case lineage(Lineage)
}

/// The branch history of a node's log.
package struct Lineage: Hashable, Sendable {
    /// The number of the inquiry that this answers; 0 if unsolicited.
    package var number: UInt64
    package var branches: [Branch]
    /// Whether the node hears a majority of its voters.
    package var isLed: Bool
    /// The weight that the sender's branch has recorded against the receiver's; nil if there is none yet.
    package var weight: UInt32?

    package init(number: UInt64, branches: [Branch], isLed: Bool, weight: UInt32?) {
        self.number = number
        self.branches = branches
        self.isLed = isLed
        self.weight = weight
    }
}

/// A voter's answer to a ping.
package struct LeasePong: Hashable, Sendable {
    package var number: UInt64
    /// The newest lists in the voter's log.
    package var voters: VoterLists
    /// Who leads, as far as the voter knows.
    package var leader: NodeID?

    package init(number: UInt64, voters: VoterLists, leader: NodeID?) {
        self.number = number
        self.voters = voters
        self.leader = leader
    }
}

/// Which generations a voter has not answered lately.
package struct SilenceReport: Hashable, Sendable {
    package struct Silence: Hashable, Sendable {
        package var nodeGeneration: NodeGeneration
        /// If `isEnding`, the elapsed time since the voter's last answer; otherwise the silence that `SilenceWatch` counted.
        package var milliseconds: UInt32
        /// Whether the end of the generation is in the voter's log, so that it answers it no more.
        package var isEnding: Bool

        package init(nodeGeneration: NodeGeneration, milliseconds: UInt32, isEnding: Bool) {
            self.nodeGeneration = nodeGeneration
            self.milliseconds = milliseconds
            self.isEnding = isEnding
        }
    }

    /// The voter's term: only the leader of that term counts the report.
    package var term: UInt64
    package var silences: [Silence]

    package init(term: UInt64, silences: [Silence]) {
        self.term = term
        self.silences = silences
    }
}
