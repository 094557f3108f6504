import CacheStore
import ClusterCore
import PeerProtocol

/// Which items a flush removes.
enum FlushScope: Hashable {
    /// Only such a flush can be delayed.
    case all
    /// For a process that knows no tenant, while a listener of another process may have one. Each primary flushes as for
    /// `tenant(0)` if it finds tenants' items, and otherwise as for `all`, which examines no item.
    case allButTenants
    /// 0 stands for the items without a tenant.
    case tenant(UInt32)
    /// A flush by prefix. Only a node asks for one: for its admin port, or for the clients in its `FlushQueues`.
    case matching(FlushFilter, byClients: Bool = false)
    /// A client's `flush_prefix`. It only waits in the `FlushQueues`, and so concerns one slice.
    case prefix([UInt8], tenant: UInt32)

    /// Marks `allButTenants` in the flags of a request.
    static let sparesTenantsFlag: UInt32 = 1
    /// Marks `matching`. The request's value begins with the filter then.
    static let filterFlag: UInt32 = 2
    /// Marks `byClients`.
    static let clientsFlag: UInt32 = 4

    /// - Parameter value: reads the request's value, and is left at its `FlushList`.
    init(_ frame: RequestFrame, value: inout ByteReader) throws(MalformedBytes) {
        if frame.flags & Self.filterFlag != 0 {
            self = .matching(try FlushFilter(&value), byClients: frame.flags & Self.clientsFlag != 0)
        } else if frame.flags & RequestFrame.prefixFlag != 0 {
            let prefix = StoredKey.shown(frame.key)
            guard (1...FlushFilter.prefixBytesMax).contains(prefix.count) else { throw MalformedBytes() }
            self = .prefix(Array(prefix), tenant: StoredKey.tenant(of: frame.key))
        } else if frame.key.isEmpty {
            self = frame.flags & Self.sparesTenantsFlag != 0 && frame.exptime == 0 ? .allButTenants : .all
        } else {
            self = .tenant(StoredKey.tenant(of: frame.key))
        }
    }

    /// The key of a request.
    var key: [UInt8] {
        switch self {
        case .tenant(let number): StoredKey.prefix(of: number)
        case .prefix(let prefix, let tenant): StoredKey.prefix(of: tenant) + prefix
        case .all, .allButTenants, .matching: []
        }
    }

    /// The flags of a request.
    var flags: UInt32 {
        switch self {
        case .all, .tenant: 0
        case .allButTenants: Self.sparesTenantsFlag
        case .matching(_, let byClients): Self.filterFlag | (byClients ? Self.clientsFlag : 0)
        case .prefix: RequestFrame.prefixFlag
        }
    }

    var filter: FlushFilter? { if case .matching(let filter, _) = self { filter } else { nil } }

    /// Set for `prefix`.
    var queuedTenant: UInt32? { if case .prefix(_, let tenant) = self { tenant } else { nil } }

    var isByClients: Bool { flags & Self.clientsFlag != 0 }

    /// Whether its node may not know `RequestFrame.prefixFlag`, and would close the link. A process without routes does
    /// not know the cluster version yet.
    func awaitsUpgrade(in topology: Topology) -> Bool {
        guard let tenant = queuedTenant else { return false }
        return topology.clusterVersion < .seventh && topology.primaries[FlushQueues.slice(of: tenant)] != .none
    }

    /// The flush of one of a shard's slices.
    func flush(in shard: borrowing ShardPlane, exptime: Int64, _ now: Now) -> SliceFlush {
        switch self {
        case .all: SliceFlush(exptime: exptime, tenant: nil, now)
        case .allButTenants: SliceFlush(exptime: exptime, tenant: shard.hasTenantItems ? 0 : nil, now)
        case .tenant(let number): SliceFlush(exptime: exptime, tenant: number, now)
        case .matching(let filter, let byClients): SliceFlush(filter, byClients: byClients)
        case .prefix: preconditionFailure("a client's prefix is queued, and flushes no slice itself")
        }
    }
}
