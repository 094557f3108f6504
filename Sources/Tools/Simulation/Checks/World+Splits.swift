import ClusterControl

// Split brains: the only periods in which a stale value is excused.

extension World {
    /// After a merge, every shard has emptied the slices of the discarded side within this time.
    private static let mergeNanoseconds: UInt64 = 1_000_000_000

    var isSplit: Bool { history.splitUntil == .max }

    /// A node goes on without a quorum. If it has been running and connected all along, it has missed nothing.
    func noteFork(at process: Process) {
        process.forkedAt = time
        if !isSafe, monitor.impaired.contains(process.node.index) || !network.isUsual { beginSplit() }
    }

    /// A split also begins when two nodes serve from different logs. It ends when all members serve from one.
    func watchSplit() {
        guard !isSafe || isSplit else { return }
        let serving = runningMembers.filter(isServing)
        if secondCluster(among: serving) != nil { return beginSplit() }
        guard isSplit else { return }
        if serving.count < members.count || !network.isUsual || monitor.olderClusterID != nil { monitor.apartAt = time }
        if time - monitor.apartAt > Self.mergeNanoseconds { endSplit() }
    }

    /// A member that is down may have taken writes that the others do not know of.
    func endSplit() {
        guard isSplit, runningMembers.count == members.count else { return }
        log("the split brain is over")
        history.splitUntil = time
    }

    private func beginSplit() {
        if !isSplit { log("a split brain begins") }
        (history.splitUntil, monitor.apartAt, monitor.isLossAllowed) = (.max, time, true)
    }
}
