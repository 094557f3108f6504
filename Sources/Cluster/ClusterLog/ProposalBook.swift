package import ClusterCore
package import SliceTable

/// A node's undecided proposals about its slices.
///
/// Thousands of slices change together when a node joins or leaves. Proposals of one kind with the same replica and
/// known index become one entry with runs of slices. They may be lost, so they are repeated until the log has decided
/// them. The table ignores duplicates.
///
/// The table lets a few slices of a node move at a time (`SliceTable.transfersMax`). No more are proposed: each entry costs
/// every node a look at all slices that it names.
package struct ProposalBook: Sendable {
    private struct Open: Sendable {
        var proposal: ServingState.Proposal
        /// When to send the proposal next.
        var due: Instant
        var wasMade = false
    }

    /// The key by which proposals are batched into one entry.
    private struct Subject: Hashable {
        var kind: ServingState.Proposal.Kind
        var replica: NodeSlot
        var knownIndex: UInt64
    }

    private let retryMilliseconds: UInt64
    /// By slice.
    private var open: [Open?] = Array(repeating: nil, count: Slice.count)
    /// One bit for each slice that has an entry in `open`, so that a few proposals need no scan of all slices.
    private var openBits = [UInt64](repeating: 0, count: Slice.count / 64)
    private var openCount = 0
    /// Whether a slice waits until others have moved.
    private var isHolding = false
    /// The earliest moment at which something may be due.
    package private(set) var nextDeadline = Instant.distantFuture

    package init(_ configuration: ClusterLogConfiguration) {
        retryMilliseconds = configuration.retryMilliseconds
    }

    package var isEmpty: Bool { openCount == 0 }

    package func proposal(of slice: Int) -> ServingState.Proposal? { isEmpty ? nil : open[slice]?.proposal }

    private var openSlices: [Int] {
        var slices: [Int] = []
        slices.reserveCapacity(openCount)
        for (index, var bits) in openBits.enumerated() {
            while bits != 0 {
                slices.append(index * 64 + bits.trailingZeroBitCount)
                bits &= bits - 1
            }
        }
        return slices
    }

    /// Sets a slice's pending proposal; nil if it has none or it has been decided.
    package mutating func note(_ proposal: ServingState.Proposal?, of slice: Int, now: Instant) {
        guard let proposal else {
            guard open[slice] != nil else { return }
            open[slice] = nil
            openBits[slice / 64] &= ~(1 << (slice % 64))
            openCount -= 1
            if isHolding { nextDeadline = min(nextDeadline, now) }
            return
        }
        guard open[slice]?.proposal != proposal else { return }
        if open[slice] == nil { openCount += 1 }
        openBits[slice / 64] |= 1 << (slice % 64)
        open[slice] = Open(proposal: proposal, due: now)
        nextDeadline = min(nextDeadline, now)
    }

    /// The entries that are due, for `ClusterLog.propose`.
    ///
    /// - Parameter nodeGeneration: this node's.
    package mutating func due(_ nodeGeneration: NodeGeneration, _ table: SliceTable, now: Instant) -> [TableEntry] {
        guard nextDeadline <= now else { return [] }
        let retry = now.advanced(byMilliseconds: retryMilliseconds)
        var subjects: [Subject] = []
        var runs: [Subject: [Range<Int>]] = [:]
        nextDeadline = isEmpty ? .distantFuture : retry
        isHolding = false
        let slices = openSlices
        var room = room(nodeGeneration, table, among: slices)
        for slice in slices {
            guard let wanted = open[slice] else { continue }
            guard wanted.due <= now else {
                nextDeadline = min(nextDeadline, wanted.due)
                continue
            }
            let proposal = wanted.proposal
            if proposal.kind == .transfer, !wanted.wasMade {
                guard room > 0 else {
                    isHolding = true
                    continue
                }
                room -= 1
            }
            open[slice]?.due = retry
            open[slice]?.wasMade = true
            let subject = Subject(kind: proposal.kind, replica: proposal.replica, knownIndex: proposal.knownIndex)
            if runs[subject] == nil { subjects.append(subject) }
            runs[subject, default: []].add(slice)
        }
        return subjects.map { subject in
            let replica = table.nodeGeneration(in: subject.replica)
            let action: SliceChange.Action =
                switch subject.kind {
                case .drop: .drop(replica)
                case .add: .add(replica)
                case .transfer: .transfer(to: replica)
                case .settle: .settle
                }
            let slices = runs[subject] ?? []
            return .change(SliceChange(action, sender: nodeGeneration, knownIndex: subject.knownIndex, slices: slices))
        }
    }
}

extension ProposalBook {
    /// How many more slices of a node may begin to move.
    private func room(_ nodeGeneration: NodeGeneration, _ table: SliceTable, among slices: [Int]) -> Int {
        var (underWay, left) = (0, 0)
        for slice in slices {
            guard let wanted = open[slice], wanted.proposal.kind == .transfer else { continue }
            if wanted.wasMade { underWay += 1 } else { left += 1 }
        }
        if left == 0 { return 0 }
        return SliceTable.transfersMax - table.movingCount(from: nodeGeneration) - underWay
    }
}
