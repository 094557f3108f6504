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

    /// Marks `allButTenants` in the flags of a request. Releases up to 0.5 ignore it.
    static let sparesTenantsFlag: UInt32 = 1

    init(_ frame: RequestFrame) {
        if frame.key.isEmpty {
            self = frame.flags & Self.sparesTenantsFlag != 0 && frame.exptime == 0 ? .allButTenants : .all
        } else {
            self = .tenant(StoredKey.tenant(of: frame.key))
        }
    }

    /// The key of a request.
    var key: [UInt8] { if case .tenant(let number) = self { StoredKey.prefix(of: number) } else { [] } }

    /// The flags of a request.
    var flags: UInt32 { self == .allButTenants ? Self.sparesTenantsFlag : 0 }

    /// The tenant whose items are removed from a shard's slices; nil for all items.
    func tenant(in shard: borrowing ShardPlane) -> UInt32? {
        switch self {
        case .all: nil
        case .allButTenants: shard.hasTenantItems ? 0 : nil
        case .tenant(let number): number
        }
    }
}
