import ClusterCore
import PeerProtocol

/// The members' recent health reports, this node's included, and what they agree on.
struct HealthBoard: Sendable {
    private struct Entry: Sendable {
        var sender: NodeID
        var report: SicknessReport
        var at: Instant
    }

    private static let repeatMilliseconds: UInt64 = 1000
    private static let validMilliseconds: UInt64 = 2500
    /// For how long a late answer makes its member a suspect, and how many are remembered.
    private static let suspicionMilliseconds: UInt64 = 2000
    private static let lateAnswersMax = 32
    /// Reports of a fault that the disks share end up to so long after each other.
    private static let diskFailureMilliseconds: UInt64 = 6000
    private static let saturationMilliseconds: UInt64 = 3000
    /// A longer time between two reviews is a pause of the process. `DiskWatch` then withdraws its evidence, on another thread.
    private static let pauseMilliseconds: UInt64 = 2000
    private static let withdrawalMilliseconds: UInt64 = 500

    private var entries: [Entry] = []
    private var lateAnswers: [(node: NodeID, at: Instant)] = []
    /// When each member last reported a failing disk, if that was recently.
    private var diskFailures: [NodeID: Instant] = [:]
    /// Each member's last report of a saturated disk, if that was recently.
    private var saturations: [Entry] = []
    /// The time of the last review, if that had evidence about this node's disk.
    private var diskReviewedAt: Instant?
    /// Until then, that evidence may date from before a pause, when all disks may have been as bad.
    private var diskOutdatedUntil = Instant(nanoseconds: 0)

    var isEmpty: Bool { entries.isEmpty && lateAnswers.isEmpty && diskFailures.isEmpty && saturations.isEmpty }

    /// A member was silent while it owed this node a response or an acknowledgement.
    mutating func noteLate(_ node: NodeID, now: Instant) {
        // A member that is always late must leave room for others.
        if lateAnswers.count(where: { $0.node == node }) == Self.lateAnswersMax / 2 {
            lateAnswers.firstIndex { $0.node == node }.map { _ = lateAnswers.remove(at: $0) }
        }
        if lateAnswers.count == Self.lateAnswersMax { lateAnswers.removeFirst() }
        lateAnswers.append((node, now))
    }

    mutating func note(_ report: SicknessReport, from sender: NodeID, now: Instant) {
        entries.removeAll { $0.sender == sender }
        if report.disk.isFailing { diskFailures[sender] = now }
        if report.disk.isSaturated {
            saturations.removeAll { $0.sender == sender }
            saturations.append(Entry(sender: sender, report: report, at: now))
        }
        if report != SicknessReport() { entries.append(Entry(sender: sender, report: report, at: now)) }
    }

    /// A member's generation has ended. Its next one is judged by its own reports of the disk.
    mutating func forgetDisk(of node: NodeID) {
        for index in entries.indices where entries[index].sender == node { entries[index].report.disk = DiskEvidence() }
    }

    /// Drops outdated evidence, and returns this node's report if one is due.
    mutating func report(
        of own: NodeID,
        findings: [SicknessReport.Finding],
        disk: DiskEvidence,
        now: Instant
    ) -> SicknessReport? {
        entries.removeAll { now.milliseconds(since: $0.at) >= Self.validMilliseconds }
        lateAnswers.removeAll { now.milliseconds(since: $0.at) >= Self.suspicionMilliseconds }
        diskFailures = diskFailures.filter { now.milliseconds(since: $0.value) < Self.diskFailureMilliseconds }
        saturations.removeAll { now.milliseconds(since: $0.at) >= Self.saturationMilliseconds }
        if let diskReviewedAt, now.milliseconds(since: diskReviewedAt) > Self.pauseMilliseconds {
            diskOutdatedUntil = now.advanced(byMilliseconds: Self.withdrawalMilliseconds)
        }
        diskReviewedAt = disk == DiskEvidence() ? nil : now
        let disk = now < diskOutdatedUntil ? DiskEvidence() : disk
        var report = SicknessReport()
        // If all members named the worst one, a distant or sick member would hide every other.
        let named = entries.filter { $0.sender != own }.compactMap(\.report.suspect)
        let ranked = Self.ranked(lateAnswers.map(\.node))
        report.suspect = ranked.first { node in named.count { $0 == node } < 2 } ?? ranked.first
        report.findings = findings
        report.disk = disk
        let last = entries.first { $0.sender == own }
        let isNews =
            findings.map(\.node) != (last?.report.findings ?? []).map(\.node)
            || (report.suspect != nil && last?.report.suspect == nil)
            || disk.isFailing != (last?.report.disk.isFailing ?? false)
            || (!disk.isSaturated && last?.report.disk.isSaturated == true)
        let isDue = last.map { now.milliseconds(since: $0.at) >= Self.repeatMilliseconds } ?? true
        guard isNews || (isDue && report != SicknessReport()) else { return nil }
        note(report, from: own, now: now)
        return report
    }

    /// Each node once, the most frequent first.
    private static func ranked(_ nodes: [NodeID]) -> [NodeID] {
        var counts: [NodeID: Int] = [:]
        for node in nodes { counts[node, default: 0] += 1 }
        return counts.sorted { $0.value != $1.value ? $0.value > $1.value : $0.key < $1.key }.map(\.key)
    }

    /// The most suspected first.
    var suspects: [NodeID] {
        let found: [NodeID] = entries.flatMap(\.report.findings).filter { $0.evidence != nil }.map(\.node)
        return Self.ranked(found + entries.compactMap(\.report.suspect))
    }

    /// The members whose suspect no other one names. The fault may be at their own end of the connection.
    var loneReporters: [NodeID] {
        let named = entries.compactMap(\.report.suspect)
        return entries.filter { entry in named.count { $0 == entry.report.suspect } == 1 }.map(\.sender).sorted()
    }

    /// Nil unless the node's disk is sick, or most of the other voters, and at least two, find the node sick.
    func evidence(against node: NodeID, voters: [NodeID]) -> SickEvidence? {
        if let disk = diskEvidence(against: node, voters) { return disk }
        let found = findings(about: node, voters).compactMap(\.evidence)
        return found.count >= max(2, Self.majority(of: voters, without: node)) ? found.first : nil
    }

    /// Whether a quarantined node's disk works, and the probes of most other voters pass.
    func passes(_ node: NodeID, voters: [NodeID]) -> Bool {
        let count = findings(about: node, voters).count { $0.evidence == nil }
        return diskEvidence(against: node, voters) == nil && count >= Self.majority(of: voters, without: node)
    }

    private static func majority(of voters: [NodeID], without node: NodeID) -> Int {
        voters.count(where: { $0 != node }) / 2 + 1
    }

    private func findings(about node: NodeID, _ voters: [NodeID]) -> [SicknessReport.Finding] {
        entries.compactMap { entry in
            voters.contains(entry.sender) ? entry.report.findings.first(where: { $0.node == node }) : nil
        }
    }

    private func diskEvidence(against node: NodeID, _ voters: [NodeID]) -> SickEvidence? {
        guard let disk = entries.first(where: { $0.sender == node })?.report.disk, disk != DiskEvidence() else {
            return nil
        }
        // Otherwise the last disk to recover from a shared fault would look like the only one that fails or is slow.
        let slow = disk.isFailing ? [] : saturations
        let reports = slow + entries.filter { entry in !slow.contains { $0.sender == entry.sender } }
        let failed = disk.isFailing ? diskFailures.count { $0.key != node } : 0
        var others = reports.filter { $0.sender != node && (failed == 0 || diskFailures[$0.sender] == nil) }
            .map(\.report.disk)
        others += repeatElement(disk, count: failed)
        // Members with idle disks send nothing.
        while others.count < voters.count - 1 { others.append(DiskEvidence()) }
        return disk.verdict(among: others).map { SickEvidence($0 == .failing ? .failingDisk : .slowDisk) }
    }
}
