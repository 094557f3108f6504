package import ClusterCore
package import Raft
package import SliceTable

/// A voter's part: it answers pings, and knows whom it answered when.
///
/// A generation whose end is in the voter's log gets no answer, whether that entry is committed or not.
package struct LeaseVoter: Sendable {
    private let started: Instant
    /// The lists that the last answer named, when it was given, and when the last one before it that named others. Nil:
    /// never.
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
    ///   - started: since when this process runs. Whom an earlier one answered is not known, so all generations count
    ///     as answered at that moment.
    ///   - isNew: there was no earlier one: the log begins here.
    package init(started: Instant, isNew: Bool = false) {
        self.started = started
        naming = (nil, isNew ? nil : started, nil)
    }

    /// The log has other entries from here on. Must be called before they are acknowledged: with the effect that stores
    /// them.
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

    /// The table has the entries up to here, and knows which generations have ended by them.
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
        // Without the only old voter there was no lease, so it knows. Others may have answered until the lists were committed.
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
