import ClusterControl

/// Checks that `status` announces no loss that does not follow, and that it names the node of a lasting fault.
struct TruthCheck {
    /// A fault that `status` must name.
    struct Culprit {
        var machine: Int
        var fault: FaultRecord.Fault
        /// Its own name first. For a broken link, the name of the other end is as good.
        var names: [String]
    }

    private struct Announcement {
        var text: String
        /// A loss since then makes it true.
        var settledAt: UInt64
    }

    private struct Pair: Hashable {
        var observer: Int
        var machine: Int
    }

    private struct Tally {
        var since: UInt64
        var named = 0
        var unnamed = 0
    }

    /// Most reports of each such period must name the node.
    private static let periodNanoseconds: UInt64 = 3_000_000_000
    /// Clients notice a sickness if one look in so many finds a request that has waited so long.
    private static let delayedOneIn = 8
    private static let delayNanoseconds: UInt64 = 50_000_000

    /// By the number of the process that made it. Both dictionaries are looked up only.
    private var announcements: [Int: Announcement] = [:]
    private var tallies: [Pair: Tally] = [:]
    private var lastLossAt: UInt64?
    /// The faults that began then have been reported.
    private var reportedChange: UInt64?
    /// The looks since the faults last changed.
    private var looks: (since: UInt64, all: Int, delayed: Int) = (0, 0, 0)

    // MARK: - Losses

    /// The cluster has begun anew, or a node has discarded its log and items.
    mutating func noteLoss(at time: UInt64) { lastLossAt = time }

    /// Remembers whether a node without a lease announces a loss.
    mutating func note(_ condition: ClusterCondition, of name: String, process: Int, settledAt: UInt64) {
        guard announcements[process] == nil else { return }
        let health = condition.health
        let isEmptying = health.reason?.contains("about to continue with an empty cache") == true
        guard isEmptying || health.advice?.contains("discards its log and items") == true else { return }
        announcements[process] = Announcement(
            text: "\(name) announced '\(Self.lines(of: health).joined(separator: "; "))'",
            settledAt: settledAt
        )
    }

    /// The process has a lease, so the loss that it has announced must have happened.
    mutating func judgeAnnouncement(of process: Int) -> Finding? {
        guard let announcement = announcements.removeValue(forKey: process) else { return nil }
        if let lastLossAt, lastLossAt >= announcement.settledAt { return nil }
        return Finding(kind: .quality(.truth), text: "TRUTH: \(announcement.text), but nothing was lost")
    }

    // MARK: - Names

    /// Nodes find a sick member by its late answers, so a sickness that delays hardly any request need not be named.
    var areClientsDelayed: Bool { looks.delayed * Self.delayedOneIn >= looks.all }

    /// Takes the longest present wait of a client of a healthy node.
    mutating func noteWait(nanoseconds: UInt64, faultsChangedAt: UInt64) {
        if looks.since != faultsChangedAt { looks = (faultsChangedAt, 0, 0) }
        looks.all += 1
        if nanoseconds >= Self.delayNanoseconds { looks.delayed += 1 }
    }

    /// How long a fault may go unnamed; nil if `status` need not name it.
    static func patienceNanoseconds(for fault: FaultRecord.Fault) -> UInt64? {
        switch fault {
        case .down: 3_000_000_000
        case .sick, .brokenLinks: 8_000_000_000
        // A disk or a thread shows its fault only when it is used, and a bad network is no node's fault.
        case .badDisk, .slowThread, .badNetwork: nil
        }
    }

    /// Counts whether a healthy node's report names the culprit. Reports once for each change of the faults.
    mutating func judge(
        _ condition: ClusterCondition,
        of observer: (machine: Int, name: String),
        naming culprit: Culprit,
        faultsChangedAt: UInt64,
        at time: UInt64
    ) -> Finding? {
        guard reportedChange != faultsChangedAt else { return nil }
        let lines = Self.lines(of: condition.health) + condition.impairmentWarnings
        let isNamed = lines.contains { line in
            line.split { !$0.isLetter && !$0.isNumber }.contains { culprit.names.contains(String($0)) }
        }
        let pair = Pair(observer: observer.machine, machine: culprit.machine)
        var tally = tallies[pair].flatMap { $0.since > faultsChangedAt ? $0 : nil } ?? Tally(since: time)
        if isNamed { tally.named += 1 } else { tally.unnamed += 1 }
        let isComplete = time - tally.since >= Self.periodNanoseconds
        tallies[pair] = isComplete ? nil : tally
        guard isComplete, tally.unnamed > tally.named, !isNamed else { return nil }
        reportedChange = faultsChangedAt
        return Finding(
            kind: .quality(.truth),
            text: "TRUTH: \(culprit.names[0]) \(culprit.fault.text) for \((time - faultsChangedAt) / 1_000_000) ms,"
                + " and \(observer.name) says '\(lines.joined(separator: "; "))'"
        )
    }

    private static func lines(of health: ClusterHealth) -> [String] {
        [health.sentence, health.reason, health.advice].compactMap(\.self)
    }
}
