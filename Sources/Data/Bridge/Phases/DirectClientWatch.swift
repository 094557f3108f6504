import ClusterCore

/// Finds clients that bypass the bridge, from the old server's statistics.
///
/// `stats conns` names those that are connected. Short connections show only in `total_connections`.
final class DirectClientWatch {
    private(set) var itemCount: Int?
    /// Since when the bridge alone is known to have opened connections.
    private(set) var quietSince: Instant?
    private(set) var lastDirectConnection: Instant?
    /// Sorted by address; nil if the server does not list its clients.
    private var others: [(host: String, address: String)]?
    /// An upper bound of the connections that others had opened at `quietSince`.
    private var baseline: Int?
    private var nextSurvey = Instant(nanoseconds: 0)
    private var recountStart = Instant(nanoseconds: 0)
    private let old: Upstream
    private let context: BridgeContext

    init(_ old: Upstream, context: BridgeContext) {
        self.old = old
        self.context = context
    }

    func clients(ignoring hosts: [String]) -> [String]? { others?.filter { !hosts.contains($0.host) }.map(\.address) }

    /// The first few addresses, for a message.
    static func summary(_ clients: [String]) -> String {
        let named = clients.prefix(8)
        return named.joined(separator: ", ")
            + (clients.count > named.count ? " and \(clients.count - named.count) more" : "")
    }

    /// Discards the item count: an outdated 0 would suggest that everything has moved.
    func recountItems() {
        (itemCount, recountStart) = (nil, context.now.instant)
        survey {}
    }

    func surveyIfDue() {
        if nextSurvey <= context.now.instant { survey {} }
    }

    func survey(then completion: @escaping () -> Void) {
        let (start, settledCount) = (context.now.instant, old.ledger.settledCount)
        nextSurvey = .distantFuture
        old.readStatistics("") { [self] result in
            let rows = (try? result.get()) ?? [:]
            if start >= recountStart { itemCount = rows["curr_items"].flatMap { Int($0) } }
            noteTotal(rows["total_connections"].flatMap { Int($0) }, ownAtLeast: settledCount)
        }
        old.readStatistics("conns") { [self] result in
            let rows = (try? result.get()) ?? [:]
            others = rows.isEmpty ? nil : Self.others(in: rows) { old.ledger.wasOwn($0, at: start) }
            // A server that has no list, or a long one, is asked less often.
            let pause = rows.isEmpty ? Limits.watch : min(max(Limits.probe, UInt64(rows.count)), Limits.watch)
            nextSurvey = start.advanced(byMilliseconds: pause)
            completion()
        }
    }

    private func noteTotal(_ total: Int?, ownAtLeast: Int) {
        guard let total, total >= 0 else {
            (baseline, quietSince) = (nil, nil)
            return
        }
        let (atLeast, atMost) = (total - old.ledger.openedCount, total - ownAtLeast)
        if let known = baseline {
            guard atLeast > known else {
                baseline = min(known, atMost)
                return
            }
            context.counts.directConnections &+= atLeast &- known
            lastDirectConnection = context.now.instant
        }
        (baseline, quietSince) = (atMost, context.now.instant)
    }

    /// Reads rows such as `23:addr tcp:10.0.0.7:41234` and `23:state conn_waiting`.
    private static func others(
        in rows: [String: String],
        isOwn: (Endpoint) -> Bool
    ) -> [(host: String, address: String)] {
        var others: [(host: String, address: String)] = []
        for (name, value) in rows where name.hasSuffix(":addr") && !value.hasPrefix("udp") {
            if rows[name.dropLast("addr".count) + "state"] == "conn_listening" { continue }
            if let endpoint = Endpoint(value.drop { $0 != ":" }.dropFirst()) {
                if !isOwn(endpoint) { others.append(("\(endpoint.address)", "\(endpoint)")) }
            } else {
                others.append((value, value))
            }
        }
        return others.sorted { $0.address < $1.address }
    }
}
