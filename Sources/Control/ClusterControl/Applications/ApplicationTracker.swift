import Accounts
import CacheNode
import ClusterCore
import PeerProtocol

/// This node's copy of the application list. It merges whatever the node learns, has the shell enforce and store the result, and
/// proposes what the cluster log lacks. Commands, imports and recoveries all reach the log in that one way.
struct ApplicationTracker: Sendable {
    private static let retryMilliseconds: UInt64 = 1000
    /// A proposal ends with the record that exceeds this. Raft refuses commands of twice the size.
    private static let proposalBytesMax = 128 * 1024

    private(set) var list: ApplicationList
    /// The sessions and the cache-aside prefixes of `list`.
    private(set) var sessions: [SessionPrefixes.Tenant]
    private(set) var cacheAside: [CacheAsideSettings.Tenant]
    /// The part of `list` that the log lacks.
    private(set) var unrecorded = ApplicationList()
    /// This node's changes of credentials that are not complete, and the wait for their confirmations.
    var unconfirmed = ApplicationList()
    var confirmations = ConfirmationRound()
    var offers = OfferExchange()
    /// What the last call of `follow` has seen.
    private var logged = ApplicationList()
    private var local = LocalAccess()
    /// What the shell has got, the number of that effect, and the highest number that the shell has finished.
    private var published: ApplicationList
    private var publishedNumber: UInt64 = 0
    private var appliedNumber: UInt64 = 0
    private var nextProposal = Instant(nanoseconds: 0)
    private var isOutdated = true

    /// - Parameter stored: the copy on disk, which the shell enforces from its start.
    init(stored: ApplicationList) {
        (list, published) = (stored, stored)
        (sessions, cacheAside) = (stored.sessions, stored.cacheAside)
    }

    /// Whether all workers and the gateways that they serve enforce `list`, and the disk has had it.
    var isApplied: Bool { appliedNumber == publishedNumber && published == list }

    mutating func merge(_ other: ApplicationList) {
        list.merge(other)
        isOutdated = true
    }

    /// Merges the log's list and the certificate of this node's bundle. Returns whether `list` has changed since the last call.
    mutating func follow(logged: ApplicationList, local: LocalAccess, _ call: inout ControlCall) -> Bool {
        // Equal lists share their storage, which is fast to compare.
        if exchange(&self.logged, with: logged) != logged { merge(logged) }
        if exchange(&self.local, with: local) != local { isOutdated = true }
        guard exchange(&isOutdated, with: false) else { return false }
        if list.hasBegun, let certificate = local.certificate { list.renew(certificate) }
        offers.own = list.hasBegun || (!local.isFromInit && list.isEmpty) ? nil : local.offer(beside: list)
        unrecorded = ApplicationList(
            list.records.filter { logged[$0.name] != $0 },
            credentials: list.credentials.filter { logged[id: $0.id] != $0 },
            began: list.began > logged.began ? list.began : 0
        )
        guard case let before = exchange(&published, with: list), before != list else { return false }
        for record in list.records where record.isAdmitted != (before[record.name]?.isAdmitted == true) {
            call.effects.append(.log(.application(name: record.name, isAdmitted: record.isAdmitted)))
        }
        (sessions, cacheAside, nextProposal) = (list.sessions, list.cacheAside, call.now.instant)
        publishedNumber += 1
        call.effects.append(.useApplications(list, number: publishedNumber))
        return true
    }

    mutating func noteApplied(number: UInt64) { appliedNumber = max(appliedNumber, number) }

    /// The records to propose now. Proposals may be lost, so they are repeated until the log has them.
    mutating func takeProposal(now: Instant) -> ApplicationList? {
        guard unrecorded != ApplicationList(), nextProposal <= now else { return nil }
        nextProposal = now.advanced(byMilliseconds: Self.retryMilliseconds)
        var bytes = 0
        func fits(_ part: ApplicationList) -> Bool {
            exchange(&bytes, with: bytes + part.encoded.count) < Self.proposalBytesMax
        }
        let records = unrecorded.records.prefix { fits(ApplicationList([$0])) }
        let credentials = unrecorded.credentials.prefix { fits(ApplicationList(credentials: [$0])) }
        // `began` comes last, because a node that sees it gives up its bundle.
        return bytes < Self.proposalBytesMax ? unrecorded : ApplicationList(records, credentials: Array(credentials))
    }
}
