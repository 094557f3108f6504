package import ClusterCore

/// Decides when a gateway logs that a node closes its connections before the handshake is complete.
///
/// A node that is stopping does so too, but only for a moment.
package struct NodeRefusals: Sendable {
    /// How long a node must go on refusing before the first log line. A longer gap between two refusals begins anew.
    static let patienceMilliseconds: UInt64 = 1000
    /// The time between two log lines about one node.
    static let repeatMilliseconds: UInt64 = 60_000

    private struct Series {
        var since: Instant
        var lastAt: Instant
        var loggedAt: Instant?
    }

    /// Only nodes that have refused within `repeatMilliseconds`.
    private var series: [Endpoint: Series] = [:]

    package init() {}

    /// Returns whether this refusal is to be logged.
    package mutating func noteRefusal(by node: Endpoint, now: Instant) -> Bool {
        if series[node] == nil {
            series = series.filter { now.milliseconds(since: $0.value.lastAt) < Self.repeatMilliseconds }
        }
        var own = series[node] ?? Series(since: now, lastAt: now)
        if now.milliseconds(since: own.lastAt) >= Self.patienceMilliseconds { own.since = now }
        own.lastAt = now
        let isDue =
            now.milliseconds(since: own.since) >= Self.patienceMilliseconds
            && own.loggedAt.map { now.milliseconds(since: $0) >= Self.repeatMilliseconds } ?? true
        if isDue { own.loggedAt = now }
        series[node] = own
        return isDue
    }
}
