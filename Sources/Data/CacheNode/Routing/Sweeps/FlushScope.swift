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
    /// A flush by prefix. Only a node's admin port asks for one.
    case matching(FlushFilter)

    /// Marks `allButTenants` in the flags of a request.
    static let sparesTenantsFlag: UInt32 = 1
    /// Marks `matching`. The request's value begins with the filter then.
    static let filterFlag: UInt32 = 2

    /// - Parameter value: reads the request's value, and is left at its `FlushList`.
    init(_ frame: RequestFrame, value: inout ByteReader) throws(MalformedBytes) {
        if frame.flags & Self.filterFlag != 0 {
            self = .matching(try FlushFilter(&value))
        } else if frame.key.isEmpty {
            self = frame.flags & Self.sparesTenantsFlag != 0 && frame.exptime == 0 ? .allButTenants : .all
        } else {
            self = .tenant(StoredKey.tenant(of: frame.key))
        }
    }

    /// The key of a request.
    var key: [UInt8] { if case .tenant(let number) = self { StoredKey.prefix(of: number) } else { [] } }

    /// The flags of a request.
    var flags: UInt32 { filter != nil ? Self.filterFlag : self == .allButTenants ? Self.sparesTenantsFlag : 0 }

    var filter: FlushFilter? { if case .matching(let filter) = self { filter } else { nil } }

    /// The flush of one of a shard's slices.
    func flush(in shard: borrowing ShardPlane, exptime: Int64, _ now: Now) -> SliceFlush {
        switch self {
        case .all: SliceFlush(exptime: exptime, tenant: nil, now)
        case .allButTenants: SliceFlush(exptime: exptime, tenant: shard.hasTenantItems ? 0 : nil, now)
        case .tenant(let number): SliceFlush(exptime: exptime, tenant: number, now)
        case .matching(let filter): SliceFlush(filter)
        }
    }
}
