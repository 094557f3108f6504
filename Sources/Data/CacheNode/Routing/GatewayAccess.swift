package import Accounts
import ClusterCore
import PeerProtocol

/// What a gateway's key allows. Nodes apply it to every request, because they do not trust the gateway's host.
package struct GatewayAccess: Hashable, Sendable {
    /// Set in the request ids of gateways and in no node's. A node's request ids follow from its id, so a gateway could
    /// otherwise ask for the result of another tenant's write.
    static let requestIDBit: UInt64 = 1 << 63
    /// `StoredKey.prefix(of: 0)`.
    private static let prefixWithoutTenant: StaticString = "\n\0\0\0\0"

    /// By number; nil for all.
    let tenants: [UInt32]?
    /// See `GatewayCaller`.
    let keyID: UInt64
    private let rights: Rights
    /// The key has `*`, which lets a client without a tenant flush all tenants.
    let flushesTenants: Bool

    /// - Parameter key: nil in a cluster without a key, where whoever reaches a node may do everything.
    package init(_ key: GatewayKey?) {
        tenants = key?.tenants?.map { $0.map(StoredKey.number(ofTenant:)) ?? 0 }
        keyID = key.map { KeyHash.hash($0.material) } ?? 0
        rights = key?.rights ?? .all
        flushesTenants = key != nil && tenants == nil
    }

    /// Returns whether the request is allowed, and removes from it what only a node may ask for.
    func admit(_ frame: inout RequestFrame) -> Bool {
        if frame.answerableTo != RequestFrame.toGateway || frame.id & RequestFrame.flushBit != 0 {
            frame.answerableTo = 0
        }
        if frame.requestID != 0 { frame.requestID |= Self.requestIDBit }
        if frame.predecessor != 0 { frame.predecessor |= Self.requestIDBit }
        if frame.verb == .list, (try? ListingRequest(frame.value))?.bytesMax == ListingRequest.trialBytes {
            frame.value = UnsafeRawBufferPointer(rebasing: frame.value[..<ListingRequest.headBytes])
        }
        guard rights.isSuperset(of: Self.rights(for: frame)) else { return false }
        // A filter can name any tenant, and would pass the queue of `flush_prefix`, whose tenant is in the key.
        if frame.verb == .flush, frame.flags & FlushScope.filterFlag != 0 { return false }
        if frame.verb == .flush, flushesTenants { frame.flags &= ~FlushScope.sparesTenantsFlag }
        // The primary applies a summary only to the items of `tenants`, each of which the key may delete anyway.
        guard let tenants, !frame.isDeleteSummary else { return true }
        if frame.verb == .list {
            return (try? ListingRequest(frame.value)).map { tenants.contains($0.tenant) } ?? false
        }
        if frame.verb == .flush, frame.key.isEmpty {
            // A gateway without tenants asks for everything, and gets what its clients can see. That cannot be delayed.
            guard frame.exptime == 0 else { return false }
            frame.key = UnsafeRawBufferPointer(start: Self.prefixWithoutTenant.utf8Start, count: StoredKey.prefixBytes)
        }
        return tenants.contains(StoredKey.tenant(of: frame.key))
    }

    func mayRead(tenant: UInt32) -> Bool { rights.contains(.read) && tenants?.contains(tenant) != false }

    /// As for a user of the same rights.
    private static func rights(for frame: RequestFrame) -> Rights {
        switch frame.verb {
        case .get, .inspect, .metaGet, .getAndTouch: frame.isRead ? .read : [.read, .write]
        case .increment, .decrement: [.read, .write]
        case .set, .add, .replace, .append, .prepend, .compareAndSet, .touch, .delete, .discard: .write
        case .flush: .flush
        // Without slices, it shows no key.
        case .list: frame.value.count == ListingRequest.headBytes ? .read : [.list, .read]
        case .endRefill: .read
        }
    }
}
