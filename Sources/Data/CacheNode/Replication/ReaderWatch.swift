import ClusterCore
import SliceTable

/// The primary's part of reads at replicas: which answers wait until somebody else can answer reads no more.
///
/// Every write waits for the replicas that the log names, so these never show an older value. One that the log names no
/// more may not have heard of it, and answers on as long as a permit lasts.
struct ReaderWatch: Sendable {
    /// A replica that the log has removed from a slice.
    private struct Loss {
        var replica: NodeSlot
        /// The entry that did it.
        var index: UInt64
        var at: Instant
        /// Until when it may answer; nil while this node does not serve the slice.
        var until: Instant?
    }

    /// How long after a replica was removed its primary may still have permitted it reads: no longer than its lease.
    private let memoryMilliseconds: UInt64
    /// The longest that a permit lasts by this node's clock.
    private let permitMilliseconds: UInt64
    /// Until when this node has let the node in a slot answer.
    private var permits: [NodeSlot: Instant] = [:]
    /// By slice, without empty lists. A fenced node can leave thousands at once.
    private var losses: [Int: [Loss]] = [:]
    private var changedIndex: UInt64 = 0
    /// Nodes that answer no reads from replicas, by their own word.
    private var others: Set<NodeSlot> = []

    init(_ configuration: ReplicationConfiguration) {
        permitMilliseconds = configuration.readMilliseconds + configuration.readMarginMilliseconds
        memoryMilliseconds = configuration.leaseMilliseconds + permitMilliseconds
    }

    var isEmpty: Bool { losses.isEmpty }

    /// A node says whether it may answer reads from replicas.
    mutating func note(_ replica: NodeSlot, isReader: Bool) {
        if isReader { others.remove(replica) } else { others.insert(replica) }
    }

    func isReader(_ replica: NodeSlot) -> Bool { !others.contains(replica) }

    /// The log has changed a slice that this node served until then.
    mutating func noteChange(at index: UInt64) { changedIndex = max(changedIndex, index) }

    /// Lets a replica answer reads of what this node serves.
    ///
    /// - Parameter appliedIndex: up to where that node knows the log.
    /// - Returns: false where it may take itself for a replica that it is no more, or this node for a primary.
    mutating func permit(_ replica: NodeSlot, appliedIndex: UInt64, now: Instant) -> Bool {
        guard appliedIndex >= changedIndex else { return false }
        permits[replica] = now.advanced(byMilliseconds: permitMilliseconds)
        return true
    }

    /// The log has removed a replica from a slice.
    ///
    /// - Parameter since: when this node began to serve the slice; nil where it does not. Whoever served it before may have
    ///   given a permit just then.
    mutating func lose(_ replica: NodeSlot, of slice: Int, index: UInt64, servingSince since: Instant?, now: Instant) {
        if others.contains(replica) { return }
        var loss = Loss(replica: replica, index: index, at: now)
        if let since {
            let until = max(permits[replica] ?? since, since.advanced(byMilliseconds: permitMilliseconds))
            guard until > now else { return }
            loss.until = until
        }
        losses[slice, default: []].append(loss)
    }

    /// This node serves the slice from now on: without replicas that it, or whoever served before, has lost just now.
    mutating func serve(_ slice: Int, now: Instant) {
        for index in losses[slice]?.indices ?? 0..<0 {
            losses[slice]?[index].until = now.advanced(byMilliseconds: permitMilliseconds)
        }
    }

    /// A replica has applied the log up to an index, and answers nothing that it must not.
    ///
    /// - Returns: slices that may have waited for it.
    mutating func note(_ replica: NodeSlot, appliedIndex: UInt64) -> [Int] {
        remove { $0.replica == replica && $0.index <= appliedIndex }.sorted()
    }

    /// Returns the slices of the removed losses, in no particular order.
    private mutating func remove(where isOver: (Loss) -> Bool) -> [Int] {
        let slices = losses.compactMap { $0.value.contains(where: isOver) ? $0.key : nil }
        for slice in slices {
            losses[slice]?.removeAll(where: isOver)
            if losses[slice]?.isEmpty == true { losses[slice] = nil }
        }
        return slices
    }

    /// Until when the answers about a slice wait; nil where there is nobody to wait for.
    func end(of slice: Int) -> Instant? {
        losses[slice]?.lazy.compactMap(\.until).max()
    }

    /// Forgets what is over.
    mutating func advance(to now: Instant) {
        let memory = memoryMilliseconds
        _ = remove { loss in loss.until.map { $0 <= now } ?? (now.milliseconds(since: loss.at) >= memory) }
    }
}
