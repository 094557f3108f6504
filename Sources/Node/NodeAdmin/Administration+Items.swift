import Accounts
package import AdminServer
import CacheNode
import CacheStore
import ClusterControl
import ClusterCore
import NodeRuntime
import Settings

// Admin requests that inspect a key, or read and change items.

extension Administration {
    package func inspect(_ key: NamedKey, _ reach: Reach) async throws(AdministrationError) -> KeyReport {
        guard let place = await node.placement(of: key.stored) else { throw .unavailable("the node has stopped") }
        if reach == .cluster, !nodeSettings.isWitness { try check(tenant: key.tenant) }
        let own = nodeSettings.name
        let inSync = (place.primary.map { [$0] } ?? []) + place.successors
        let names = reach == .node ? [own] : inSync + place.resyncing.filter { !inSync.contains($0) }
        let reports: [String: KeyReport] = await others.ask("/v1/key?" + key.query, of: names.filter { $0 != own })
        let owners = names.map { name in
            KeyReport.Owner(
                name: name,
                inSync: inSync.contains(name),
                silent: name != own && reports[name] == nil,
                item: name == own ? peek(key, at: place) : reports[name]?.owners.first?.item
            )
        }
        return KeyReport(key, slice: place.slice, epoch: UInt64(place.epoch), holder: place.primary, owners: owners)
    }

    /// The key's item in this node's store, whether or not it may be served.
    private func peek(_ key: NamedKey, at place: KeyPlacement) -> KeyReport.Item? {
        guard let shards = node.shared.shards else { preconditionFailure("a node without shards") }
        let now = node.shared.now
        let item = key.stored.withUnsafeBytes { key in
            shards.withShard(shards.index(of: place.slice)) { $0.peek(hash: place.hash, key: key, now: now) }
        }
        return item.map { item in
            var report = KeyReport.Item(
                version: item.version,
                deleted: item.isTombstone,
                bytes: max(0, item.value.count - (item.isOnDisk ? key.stored.count : 0)),
                flags: item.flags,
                secondsLeft: item.expiry == 0 || item.isTombstone ? nil : Int(item.expiry) - Int(now.unixSeconds)
            )
            if item.isOnDisk { report.onDisk = true }
            return report
        }
    }

    package func run(_ request: ItemRequest) async throws(AdministrationError) -> [UInt8] {
        switch request {
        case .get(let key), .set(let key, _, _, _), .delete(let key):
            try await checkService(tenant: key.tenant)
            // Without a primary a client gets a miss, which is safe but would mislead an operator.
            guard await node.placement(of: key.stored)?.primary != nil else {
                throw .unavailable("the key's slice has no primary: run 'henge status'")
            }
            return try await ItemClient(node: node, tenant: key.tenant).run(request)
        case .flush(let tenant):
            try await checkService(tenant: tenant)
            return try await ItemClient(node: node, tenant: tenant).run(request)
        }
    }

    /// The tenants' names, sorted.
    var tenants: [String] { node.shared.tenantNames.values.sorted() }

    /// Throws where this node cannot act on the tenant's items.
    func checkService(tenant: String?) async throws(AdministrationError) {
        if nodeSettings.isWitness {
            throw .unavailable("\(nodeSettings.name) is a witness and stores no items: try another node")
        }
        try check(tenant: tenant)
        guard await node.snapshot()?.hasLease == true else {
            throw .unavailable("\(nodeSettings.name) has no serving lease: run 'henge status'")
        }
    }

    private func check(tenant: String?) throws(AdministrationError) {
        guard let tenant, !tenants.contains(tenant) else { return }
        let guess = Spelling.nearest(to: tenant, among: tenants).map { "; did you mean '\($0)'?" } ?? ""
        throw .refused(
            check: "tenant",
            detail: "no user, listener or gateway key of \(nodeSettings.name) has tenant '\(tenant.prefix(63))'\(guess)"
        )
    }
}

extension NamedKey {
    /// The key in the form in which nodes store it (`StoredKey`).
    var stored: [UInt8] {
        let number = tenant.map(StoredKey.number(ofTenant:)) ?? 0
        return bytes.withUnsafeBytes { StoredKey.isPlain($0, tenant: number) }
            ? bytes : StoredKey.prefix(of: number) + bytes
    }
}
