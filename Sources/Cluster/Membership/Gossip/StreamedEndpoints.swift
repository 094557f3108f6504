import ClusterCore

// The TCP fallback for gossip when UDP is blocked.
//
// Firewalls often open a port for TCP but not UDP. A member behind one must not be marked down, so a probe that times
// out is repeated over TCP, alongside the indirect probes. If that keeps happening, all gossip to the member uses TCP.
// Pings then use both transports, and the first reply by UDP ends the fallback.

/// Endpoints for which datagrams are sent over TCP, with how often they were heard over TCP alone.
struct StreamedEndpoints: Sendable {
    /// Endpoints that are counted, at most; further ones are talked to by UDP.
    static let endpointsMax = 4096
    /// This many replies over TCP, with none by UDP in between, show that UDP is blocked.
    static let proofs = 3
    /// Replies closer together than this count as one: the backlog of a starting or paused process arrives all at once,
    /// and over TCP first.
    static let proofSpacingMilliseconds: UInt64 = 200

    private var counts: [Endpoint: Int] = [:]
    /// When a reply from each endpoint was last counted.
    private var countedAt: [Endpoint: Instant] = [:]

    func contains(_ endpoint: Endpoint) -> Bool {
        // Usually empty.
        !counts.isEmpty && (counts[endpoint] ?? 0) >= Self.proofs
    }

    /// The number of endpoints for which UDP is blocked.
    var count: Int { counts.values.count { $0 >= Self.proofs } }

    /// Records a reply over TCP. Returns whether UDP has just been found to be blocked.
    mutating func noteStreamed(_ endpoint: Endpoint, now: Instant) -> Bool {
        let known = counts[endpoint] ?? 0
        guard known > 0 || counts.count < Self.endpointsMax, known < Self.proofs else { return false }
        if let last = countedAt[endpoint], now.milliseconds(since: last) < Self.proofSpacingMilliseconds {
            return false
        }
        counts[endpoint] = known + 1
        countedAt[endpoint] = known + 1 < Self.proofs ? now : nil
        return known + 1 == Self.proofs
    }

    /// Records a reply by UDP. Returns whether UDP counted as blocked until now.
    mutating func notePassed(_ endpoint: Endpoint) -> Bool {
        if counts.isEmpty { return false }
        countedAt[endpoint] = nil
        return (counts.removeValue(forKey: endpoint) ?? 0) >= Self.proofs
    }
}
