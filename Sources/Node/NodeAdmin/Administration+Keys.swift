import AdminServer
import CacheNode
import CacheStore
import ClusterControl
import ClusterCore
import Membership
import NodeRuntime
import Settings

// The admin request that inspects a key, and says why it has no item.

extension Administration {
    /// How long a gateway's report of a flush may take to reach its node.
    private static let flushReportMilliseconds: UInt64 = 250

    /// The key's metadata at each owner. This does not count as a read.
    func inspect(_ key: NamedKey, _ reach: Reach) async throws(AdministrationError) -> KeyReport {
        guard let place = await node.placement(of: key.stored) else { throw .unavailable("the node has stopped") }
        let isKnown = node.shared.knownTenants.values.contains { $0 == key.tenant }
        if reach == .cluster, !nodeSettings.isWitness, !isKnown { try check(tenant: key.tenant) }
        let own = nodeSettings.name
        let inSync = (place.primary.map { [$0] } ?? []) + place.successors
        let names = reach == .node ? [own] : inSync + place.resyncing.filter { !inSync.contains($0) }
        // The same key of another tenant is in another slice, so any member may have it.
        let living = reach == .node ? [] : await node.members().filter(\.record.isLiving).map(\.record.name)
        let asked = Set(names + living).subtracting([own]).sorted()
        let reports = await others.ask(api.key, query: key.query, of: asked)
        let owners = names.map { name in
            var owner = KeyReport.Owner(name: name, inSync: inSync.contains(name))
            if name == own {
                node.shared.peek(key, at: place, into: &owner)
            } else {
                let part = reports[name]?.owners.first
                (owner.silent, owner.item, owner.removal) = (part == nil, part?.item, part?.removal)
            }
            return owner
        }
        var report = KeyReport(
            key,
            slice: place.slice,
            epoch: UInt64(place.epoch),
            holder: place.primary,
            owners: owners
        )
        report.otherTenants = Set(node.shared.otherTenants(with: key) + reports.values.flatMap(\.otherTenants)).sorted()
        guard reach == .cluster else { return report }
        report.explain(knowsOwners: await node.snapshot()?.hasLease == true)
        if report.reason == .flushed, let time = report.removedUnixMilliseconds,
            let origin = await origin(ofFlushAt: time, key, place)
        {
            report.explanation = origin
        }
        return report
    }

    /// A sentence that says who has flushed a key; nil if that is unknown.
    ///
    /// - Parameter time: the start of the second in which the flush reached the key's slice, or in which a delayed flush
    ///   was due. It is in cluster time.
    private func origin(ofFlushAt time: UInt64, _ key: NamedKey, _ place: KeyPlacement) async -> String? {
        // The event of a flush that has just ended may still be on its way from a gateway.
        if node.shared.now.unixMilliseconds < time + 1000 + Self.flushReportMilliseconds {
            try? await Task.sleep(nanoseconds: Self.flushReportMilliseconds * 1_000_000)
        }
        await eventKeeper.collectNotes()
        let events = await eventsOfCluster().events
        let sessions = node.shared.topology?.sessions ?? .empty
        let isSession = key.stored.withUnsafeBytes { sessions.matches($0) }
        return FlushOrigin(of: key, isSession: isSession, removedAt: time)
            .sentence(events: events, outageFlushedAt: place.outageFlushedAt)
    }
}

extension SharedState {
    private func withShard<Result>(of hash: UInt64, _ body: (inout ShardPlane) -> Result) -> Result {
        guard let shards else { preconditionFailure("a node without shards") }
        return shards.withShard(shards.index(of: Slice.index(of: hash)), body)
    }

    /// Fills in what this node's store has of the key, whether or not it may be served.
    fileprivate func peek(_ key: NamedKey, at place: KeyPlacement, into owner: inout KeyReport.Owner) {
        let (now, hash) = (self.now, place.hash)
        let (item, removal) = key.stored.withUnsafeBytes { key in
            withShard(of: hash) {
                ($0.peek(hash: hash, key: key, now: now), $0.lastRemoval(hash: hash, key: key, now: now))
            }
        }
        owner.removal = removal?.report
        guard let item else { return }
        owner.item = KeyReport.Item(
            version: item.version,
            deleted: item.isTombstone,
            bytes: max(0, item.value.count - (item.isOnDisk ? key.stored.count : 0)),
            flags: item.flags,
            secondsLeft: item.expiry == 0 || item.isTombstone ? nil : Int(item.expiry) - Int(now.unixSeconds)
        )
        if item.isOnDisk { owner.item?.onDisk = true }
    }

    /// The other tenants that have an item of the same name in the slices that this node serves.
    fileprivate func otherTenants(with key: NamedKey) -> [String] {
        let now = self.now
        return tenantNames.values.filter { tenant in
            tenant != key.tenant
                && NamedKey(bytes: key.bytes, tenant: tenant).stored.withUnsafeBytes { stored in
                    let hash = KeyHash.hash(stored)
                    return withShard(of: hash) {
                        $0.serves(Slice.index(of: hash))
                            && $0.peek(hash: hash, key: stored, now: now)?.isTombstone == false
                    }
                }
        }
    }
}

extension Removal {
    fileprivate var report: KeyReport.Removal {
        let kind = KeyReport.Reason(rawValue: reason.kind.name)
        var report = KeyReport.Removal(kind, unixMilliseconds: UInt64(unixSeconds) * 1000)
        if reason != reason.kind { report.cause = KeyReport.Reason(rawValue: reason.name) }
        return report
    }
}
