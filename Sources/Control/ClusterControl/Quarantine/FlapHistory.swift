import ClusterCore

/// The recent times at which members were unreachable. A port that flaps costs a failover each time, and passes all probes
/// in between.
struct FlapHistory: Sendable {
    /// A fence, or a probe that the network held up. One outage can cause both.
    private struct Outage: Sendable {
        var node: NodeID
        var start: Instant
        var end: Instant
        var isFence: Bool
    }

    /// A member flaps if it has so many fences within the window, or so many outages of either kind.
    private static let countMin = (fences: 3, outages: 4)
    private static let windowMilliseconds: UInt64 = 60_000
    /// For this long after its last outage a member is probed, and can count as flapping.
    static let watchMilliseconds: UInt64 = 15_000
    /// A member has been silent for about this long when the log shows its fence.
    private static let fenceMilliseconds: UInt64 = 1000
    /// More members that flap together are taken for a fault of the whole cluster.
    private static let flappingMax = 2
    private static let outagesMax = 128

    /// The oldest first.
    private var outages: [Outage] = []
    /// The fenced generations that the log has shown last.
    private var fenced: [NodeGeneration] = []

    /// Takes the generations that are fenced and may still have a lease.
    ///
    /// - Parameter isExpected: whether a generation's fence is no fault, as in a planned stop or a quarantine.
    mutating func follow(fenced present: [NodeGeneration], isExpected: (NodeGeneration) -> Bool, now: Instant) {
        let start = Instant(nanoseconds: now.nanoseconds - min(now.nanoseconds, Self.fenceMilliseconds * 1_000_000))
        for new in present where !fenced.contains(new) && !isExpected(new) {
            add(Outage(node: new.node, start: start, end: now, isFence: true))
        }
        fenced = present
    }

    mutating func noteSilence(of node: NodeID, during time: ClosedRange<Instant>) {
        add(Outage(node: node, start: time.lowerBound, end: time.upperBound, isFence: false))
    }

    private mutating func add(_ new: Outage) {
        if let last = outages.lastIndex(where: { $0.node == new.node }), new.start <= outages[last].end {
            outages[last].end = max(outages[last].end, new.end)
            if new.isFence { outages[last].isFence = true }
            return
        }
        outages.removeAll { new.end.milliseconds(since: $0.end) >= Self.windowMilliseconds }
        if outages.count == Self.outagesMax { outages.removeFirst() }
        outages.append(new)
    }

    /// The members that have been unreachable repeatedly and recently.
    func watched(now: Instant) -> [NodeID] {
        var nodes: [NodeID] = []
        for outage in outages where now.milliseconds(since: outage.end) < Self.watchMilliseconds {
            if !nodes.contains(outage.node), recent(of: outage.node, now).count > 1 { nodes.append(outage.node) }
        }
        return nodes
    }

    /// Whether a member flaps while the others do not fail.
    ///
    /// - Parameters:
    ///   - ignored: members whose outages have another explanation.
    ///   - memberCount: with this node.
    func isFlapping(_ node: NodeID, ignoring ignored: (NodeID) -> Bool, memberCount: Int, now: Instant) -> Bool {
        guard let start = startOfFlapping(node, now) else { return false }
        let failed = Set(outages.filter { $0.end >= start && ($0.node == node || !ignored($0.node)) }.map(\.node))
        return failed.count <= min(Self.flappingMax, memberCount / 2)
            && failed.allSatisfy { startOfFlapping($0, now) != nil }
    }

    /// The start of the shortest series of outages that counts as flapping; nil if there is none.
    private func startOfFlapping(_ node: NodeID, _ now: Instant) -> Instant? {
        let all = recent(of: node, now)
        guard let last = all.last, now.milliseconds(since: last.end) < Self.watchMilliseconds else { return nil }
        let starts = [(all.filter(\.isFence), Self.countMin.fences), (all, Self.countMin.outages)]
            .compactMap { series, count in series.count >= count ? series[series.count - count].start : nil }
        return starts.max()
    }

    private func recent(of node: NodeID, _ now: Instant) -> [Outage] {
        outages.filter { $0.node == node && now.milliseconds(since: $0.end) < Self.windowMilliseconds }
    }
}
