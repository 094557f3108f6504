import AdminServer

/// A host of a tenant whose last event says that its gateway was lost.
///
/// Hosts are told apart by name, because a gateway has another id after each start, and may have another address.
struct LostHost: Hashable, Sendable {
    /// The milliseconds after its loss in which a host is a fault. Before them, another node may yet report that the
    /// gateway has restarted. After them, the host counts as gone for good.
    static let faultMilliseconds: Range<UInt64> = 3000..<600_000

    var tenant: String
    var name: String

    /// The hosts that are lost, with the milliseconds since then.
    static func find(in events: [EventReport], unixMilliseconds now: UInt64) -> [LostHost: UInt64] {
        var latest: [LostHost: (at: UInt64, isLost: Bool)] = [:]
        for event in events {
            let (at, isLost) = (event.lastUnixMilliseconds ?? event.unixMilliseconds, event.type == "gateway-lost")
            for tenant in event.gateway?.tenants ?? [] {
                let host = LostHost(tenant: tenant, name: event.host ?? "")
                if let known = latest[host], known.at > at || (known.at == at && isLost) { continue }
                latest[host] = (at, isLost)
            }
        }
        let ages: [LostHost: UInt64] = latest.compactMapValues { $0.isLost ? now - min(now, $0.at) : nil }
        return ages.filter { $0.value < faultMilliseconds.upperBound }
    }
}
