package import ClusterCore
package import Raft
import SliceTable

/// The leader's part: it knows when a generation that has ended is over, so that its successors may begin.
///
/// It is valid for one term of one leader. A new leader starts with an empty one.
package struct EndWatch: Sendable {
    private struct End: Sendable {
        var nodeGeneration: NodeGeneration
        /// When each voter that has the entry answered the generation last, at the latest.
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

    /// A voter has the end of a generation in its log, in this leader's term, and last answered the generation so long
    /// before it said so. It answers it no more while the term lasts.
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
            // What is said again, and arrives later, only seems to be later.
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

    /// When a generation is over for certain; nil while its end is not committed.
    ///
    /// - Parameter voters: the newest lists in the leader's log.
    package func isOver(_ nodeGeneration: NodeGeneration, _ voters: VoterLists) -> Instant? {
        guard let end = ends.first(where: { $0.nodeGeneration == nodeGeneration }), let committed = end.committed else {
            return nil
        }
        // Any majority will do, so the one that fell silent first: its latest answer, as a time before `distantFuture`.
        let earliness = voters.quorumValue { voter in
            end.answers.first { $0.voter == voter }.map { UInt64.max - $0.at.nanoseconds } ?? 0
        }
        let known = earliness.flatMap { $0 == 0 ? nil : Instant(nanoseconds: UInt64.max - $0) }
        // A majority had the entry when it was committed, and has answered no more since.
        let last = min(known ?? committed, committed)
        return max(committed, last.advanced(byMilliseconds: configuration.expiryMilliseconds))
    }
}
