package import ClusterCore
package import Raft
package import SliceTable

/// A voter's side of leases: it answers pings, and records when it last answered each node.
///
/// A generation whose end is in the voter's log gets no answer, whether that entry is committed or not.
package struct LeaseVoter: Sendable {
    private let started: Instant
    /// The voter lists in the last answer, the time of that answer, and the time of the last answer with different
    /// lists. Nil if there was none.
    private var naming: (voters: VoterLists?, last: Instant?, others: Instant?)
    private struct Answer {
        var generation: UInt64
        var at: Instant
    }

    /// The newest generation of each node that was answered. Looked up only, never walked through.
    private var answered: [NodeID: Answer] = [:]
    /// Ends of generations that are in the log and not applied yet, by index.
    private var ends: [(index: UInt64, nodeGeneration: NodeGeneration)] = []

    /// - Parameters:
    ///   - started: when this process started. An earlier process's answers are unknown, so all generations count as
    ///     answered at that moment.
    ///   - isNew: there was no earlier one: the log begins here.
    package init(started: Instant, isNew: Bool = false) {
        self.started = started
        naming = (nil, isNew ? nil : started, nil)
    }

    /// Notes the fences in new or overwritten entries. Call it with the effect that stores them, before they are
    /// acknowledged.
    package mutating func note(_ segment: LogSegment) {
        ends.removeAll { $0.index > segment.previousIndex }
        for (offset, entry) in segment.entries.enumerated() {
            guard case .command(let command) = entry.content else { continue }
            // A command that cannot be read halts the node when it is committed.
            let read = command.withUnsafeBytes { try? TableEntry.entries(decoding: $0) } ?? []
            for case .end(let nodeGeneration, _, _) in read {
                ends.append((segment.previousIndex + UInt64(offset) + 1, nodeGeneration))
            }
        }
    }

    /// Drops the fences up to an applied index, since the table now has them.
    package mutating func forgetEnds(through index: UInt64) {
        ends.removeAll { $0.index <= index }
    }

    /// Whether a generation is to be answered; if so, that is noted.
    ///
    /// - Parameter voters: the lists that the answer names.
    package mutating func answer(
        _ nodeGeneration: NodeGeneration,
        _ table: SliceTable,
        naming voters: VoterLists,
        now: Instant
    ) -> Bool {
        if table.hasEnded(nodeGeneration) || isEnding(nodeGeneration) { return false }
        if let last = answered[nodeGeneration.node], last.generation > nodeGeneration.generation { return false }
        answered[nodeGeneration.node] = Answer(generation: nodeGeneration.generation, at: now)
        if naming.voters != voters { naming = (voters, nil, naming.last) }
        naming.last = now
        return true
    }

    /// When a change of voters may take its second step: no lease lasts any more that rests on the old list alone.
    ///
    /// - Parameters:
    ///   - voters: the lists of the change; this voter leads.
    ///   - committed: when it saw them committed.
    package func changeEnd(
        _ voters: VoterLists,
        of own: NodeID,
        committed: Instant,
        _ configuration: LeaseConfiguration
    ) -> Instant {
        // A sole old voter took part in every lease. Other voters may have answered until the lists were committed.
        let last = voters.current == [own] ? (naming.voters == voters ? naming.others : naming.last) : committed
        return last.map { max(committed, $0.advanced(byMilliseconds: configuration.expiryMilliseconds)) } ?? committed
    }

    /// Whether the end of a generation is in the log and not applied yet.
    package func isEnding(_ nodeGeneration: NodeGeneration) -> Bool {
        ends.contains {
            $0.nodeGeneration.node == nodeGeneration.node && $0.nodeGeneration.generation >= nodeGeneration.generation
        }
    }

    /// Whether the end of any generation is in the log and not applied yet.
    package var isEndingAny: Bool { !ends.isEmpty }

    /// The generations whose end is in the log up to an index and not applied yet.
    package func endings(through index: UInt64) -> [NodeGeneration] {
        ends.filter { $0.index <= index }.map(\.nodeGeneration)
    }

    /// How long ago a generation was answered last, in milliseconds, rounded down; an earlier generation counts as long
    /// as the latest one of its node. A voter tells this to the leader with each acknowledgement while the generation
    /// is ending. The lease's expiry is computed from it, so it is elapsed time, the voter's own pauses included.
    package func silenceMilliseconds(of nodeGeneration: NodeGeneration, now: Instant) -> UInt64 {
        now.milliseconds(since: answered[nodeGeneration.node]?.at ?? started)
    }
}
