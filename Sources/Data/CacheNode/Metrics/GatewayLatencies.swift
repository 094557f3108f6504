import ClusterCore
package import PeerProtocol

// Nodes count the requests that they execute for gateways. How long the clients waited, and which requests failed on the
// way, only a gateway knows. It tells the one node whose topology it follows, so a sum over the nodes has each request once.

/// The sum of the reports that a node has received from gateways.
package struct GatewayLatencies: Sendable {
    /// The requests of one operation.
    package struct Requests: Sendable {
        /// The most that one report adds to a count. Gateways are not trusted, and no sum may overflow.
        private static let reportedMax: UInt32 = 1 << 24

        package private(set) var histogram = LatencyHistogram()
        package private(set) var errors: UInt64 = 0

        fileprivate mutating func add(_ reported: GatewayReport.Requests) {
            let counts = reported.counts.map { UInt64(min($0, Self.reportedMax)) }
            histogram.add(counts: counts, nanoseconds: reported.nanoseconds)
            errors &+= UInt64(min(reported.errors, Self.reportedMax))
        }
    }

    package private(set) var reads = Requests()
    package private(set) var writes = Requests()

    package init() {}

    package mutating func add(_ report: GatewayReport) {
        reads.add(report.reads)
        writes.add(report.writes)
    }
}

extension GatewayReport {
    /// What has happened between two readings of a gateway's latencies.
    package init(from old: Latencies, to new: Latencies) {
        func requests(_ kinds: Latencies.Kind...) -> Requests {
            var requests = Requests()
            for kind in kinds {
                for bucket in requests.counts.indices {
                    requests.counts[bucket] &+= UInt32(clamping: new[kind].counts[bucket] &- old[kind].counts[bucket])
                }
                requests.nanoseconds &+= new[kind].nanoseconds &- old[kind].nanoseconds
                requests.errors &+= UInt32(clamping: new.errors(of: kind) &- old.errors(of: kind))
            }
            return requests
        }
        self.init()
        reads = requests(.localRead, .forwardedRead)
        writes = requests(.localWrite, .forwardedWrite)
        hasTimeouts = new.gaveUpAt != old.gaveUpAt
    }
}
