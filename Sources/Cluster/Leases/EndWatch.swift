package import ClusterCore
package import Raft
import SliceTable

/// Computes at the leader when a fenced generation's lease has certainly expired, so that its successors may serve.
///
/// It is valid for one term of one leader. A new leader starts with an empty one.
package struct EndWatch: Sendable {
    private struct End: Sendable {
        var nodeGeneration: NodeGeneration
        /// For each voter that has the fence entry, an upper bound on when it last answered the generation.
        var answers: [(voter: NodeID, at: Instant)] = []
        var committed: Instant?
    }

    private let configuration: LeaseConfiguration
    private var ends: [End] = []

    package init(_ configuration: LeaseConfiguration) {
        self.configuration = configuration
    }

    private mutating func update(_ nodeGeneration: NodeGeneration, _ change: (inout End) -> Void) {
        if let index = ends.firstIndex(where: { $0.nodeGeneration == nodeGeneration }) {
            change(&ends[index])
        } else {
            var end = End(nodeGeneration: nodeGeneration)
            change(&end)
            ends.append(end)
        }
    }

    /// Records a voter's report, in this term, that it has the fence entry and how long ago it last answered the
    /// generation. The voter will not answer it again in this term.
    package mutating func note(
        _ nodeGeneration: NodeGeneration,
        silenceMilliseconds: UInt64,
        at voter: NodeID,
        now: Instant
    ) {
        let nanoseconds = silenceMilliseconds.multipliedReportingOverflow(by: 1_000_000)
        let silence = nanoseconds.overflow ? now.nanoseconds : min(nanoseconds.partialValue, now.nanoseconds)
        let at = Instant(nanoseconds: now.nanoseconds - silence)
        update(nodeGeneration) { end in
            // Network delay only makes the estimate later, so the earliest one is kept.
            if let index = end.answers.firstIndex(where: { $0.voter == voter }) {
                end.answers[index].at = min(end.answers[index].at, at)
            } else {
                end.answers.append((voter, at))
            }
        }
    }

    /// The leader sees the end of a generation committed.
    package mutating func noteCommitted(_ nodeGeneration: NodeGeneration, now: Instant) {
        update(nodeGeneration) { $0.committed = $0.committed ?? now }
    }

    /// `over` is committed.
    package mutating func forget(_ nodeGeneration: NodeGeneration) {
        ends.removeAll { $0.nodeGeneration == nodeGeneration }
    }

    /// When a generation's lease has certainly expired; nil while its fence is not committed.
    ///
    /// - Parameter voters: the newest lists in the leader's log.
    package func isOver(_ nodeGeneration: NodeGeneration, _ voters: VoterLists) -> Instant? {
        guard let end = ends.first(where: { $0.nodeGeneration == nodeGeneration }), let committed = end.committed else {
            return nil
        }
        // Any quorum suffices, so take the one that stopped answering first. Times are inverted for `quorumValue`.
        let earliness = voters.quorumValue { voter in
            end.answers.first { $0.voter == voter }.map { UInt64.max - $0.at.nanoseconds } ?? 0
        }
        let known = earliness.flatMap { $0 == 0 ? nil : Instant(nanoseconds: UInt64.max - $0) }
        // A majority had the entry when it was committed, and has answered no more since.
        let last = min(known ?? committed, committed)
        return max(committed, last.advanced(byMilliseconds: configuration.expiryMilliseconds))
    }
}
