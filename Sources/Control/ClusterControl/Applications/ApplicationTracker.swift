import CacheNode
import ClusterCore
import PeerProtocol

/// This node's copy of the application list. It merges whatever the node learns, has the shell enforce and store the result, and
/// proposes what the cluster log lacks. Commands, newer bundles and recoveries all reach the log in that one way.
struct ApplicationTracker: Sendable {
    private static let retryMilliseconds: UInt64 = 1000
    /// A proposal ends with the record that exceeds this. Raft refuses commands of twice the size.
    private static let proposalBytesMax = 128 * 1024

    private(set) var list: ApplicationList
    /// The sessions of `list`.
    private(set) var sessions: [SessionPrefixes.Tenant]
    /// The records of `list` that the log lacks.
    private(set) var unrecorded: [ApplicationRecord] = []
    /// What the last call of `follow` has seen.
    private var logged = ApplicationList()
    private var seed = ApplicationList()
    /// What the shell has got, the number of that effect, and the highest number that the shell has finished.
    private var published: ApplicationList
    private var publishedNumber: UInt64 = 0
    private var appliedNumber: UInt64 = 0
    private var nextProposal = Instant(nanoseconds: 0)
    private var isOutdated = true

    /// - Parameter stored: the copy on disk, which the shell enforces from its start.
    init(stored: ApplicationList) { (list, published, sessions) = (stored, stored, stored.sessions) }

    /// Whether all workers enforce `list`, and the disk has had it.
    var isApplied: Bool { appliedNumber == publishedNumber && published == list }

    mutating func merge(_ other: ApplicationList) {
        list.merge(other)
        isOutdated = true
    }

    /// Merges the log's list and the seed of this node's files. Returns whether `list` has changed since the last call.
    mutating func follow(logged: ApplicationList, seed: ApplicationList, _ call: inout ControlCall) -> Bool {
        // Equal lists share their storage, which is fast to compare.
        if exchange(&self.logged, with: logged) != logged { merge(logged) }
        if exchange(&self.seed, with: seed) != seed { merge(seed) }
        guard exchange(&isOutdated, with: false) else { return false }
        unrecorded = list.records.filter { logged[$0.name] != $0 }
        guard case let before = exchange(&published, with: list), before != list else { return false }
        for record in list.records where record.isAdmitted != (before[record.name]?.isAdmitted == true) {
            call.effects.append(.log(.application(name: record.name, isAdmitted: record.isAdmitted)))
        }
        (sessions, nextProposal) = (list.sessions, call.now.instant)
        publishedNumber += 1
        call.effects.append(.useApplications(list, number: publishedNumber))
        return true
    }

    mutating func noteApplied(number: UInt64) { appliedNumber = max(appliedNumber, number) }

    /// The records to propose now. Proposals may be lost, so they are repeated until the log has them.
    mutating func takeProposal(now: Instant) -> ApplicationList? {
        guard !unrecorded.isEmpty, nextProposal <= now else { return nil }
        nextProposal = now.advanced(byMilliseconds: Self.retryMilliseconds)
        var bytes = 0
        return ApplicationList(
            unrecorded.prefix {
                exchange(&bytes, with: bytes + ApplicationList([$0]).encoded.count) < Self.proposalBytesMax
            }
        )
    }
}
