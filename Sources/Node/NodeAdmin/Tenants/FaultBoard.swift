import AdminServer
import ClusterControl
import ClusterCore
import PeerProtocol

// The tenants' health.
//
// A node knows only its own clients and the gateways that follow it. While they have faults, it sends those to all members,
// so that each answers for the whole cluster, and a healthy cluster sends nothing. Lost hosts come from the events instead,
// which all members keep through their restarts; see `LostHost`.

/// The faults that one node knows of.
struct FaultBoard: Sendable {
    /// A node repeats its news this often, and the others keep them for three times as long.
    static let repeatMilliseconds: UInt64 = 3000
    /// The most faults that `warnings` spells out.
    static let warningsMax = 10

    var losses: [TenantFault] = []
    /// By the name of the sender.
    private var received: [String: (news: FaultNews, at: Instant)] = [:]
    private var sent: (news: FaultNews, at: Instant)?

    var faults: [TenantFault] { TenantFault.sum(losses + received.values.flatMap { $0.news.faults }) }

    var warnings: [String] {
        let all = faults
        var warnings = all.prefix(Self.warningsMax).map(\.summary)
        if all.count > Self.warningsMax {
            warnings.append("applications have \(all.count - Self.warningsMax) more faults: 'henge top' marks them")
        }
        let gateways = Set(received.values.flatMap { $0.news.fullGateways }).sorted()
        if gateways.isEmpty { return warnings }
        return warnings + [ClusterCondition.refusalWarning(on: "the gateway of " + gateways.joined(separator: ", "))]
    }

    mutating func keep(_ news: FaultNews, now: Instant) { received[news.node] = (news, now) }

    /// Takes this node's news, and forgets outdated ones. Returns whether the other members must get them now.
    mutating func advance(to now: Instant, own news: FaultNews) -> Bool {
        keep(news, now: now)
        received = received.filter { now.milliseconds(since: $0.value.at) < 3 * Self.repeatMilliseconds }
        guard let last = sent else {
            sent = (news, now)
            return !news.isEmpty
        }
        let isDue = !news.isEmpty && now.milliseconds(since: last.at) >= Self.repeatMilliseconds
        guard isDue || news != last.news else { return false }
        sent = (news, now)
        return true
    }
}

extension TenantCounts {
    /// What is wrong with the host that has these counts. Errors are a fault from 1% of its requests.
    var faultCauses: [TenantFault.Cause] {
        var causes: [TenantFault.Cause] = []
        if refusedLogins > 0 { causes.append(.refusedLogins) }
        if refusedConnections > 0 { causes.append(.refusedConnections) }
        let (errors, requests) = (failures &+ tooLarge, hits &+ misses &+ writes)
        if errors > 0, errors >= requests / 100 { causes.append(.errors) }
        return causes
    }
}
