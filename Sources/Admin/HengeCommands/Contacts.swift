import AdminServer

/// Whom a command that lasts can ask: the node that it was given, and other members when that one is gone.
struct Contacts: Sendable {
    struct Candidate: Hashable {
        var name: String
        var place: AdminPlace
    }

    /// The most other members that are asked in one round.
    private static let othersMax = 8
    /// How long one node may take, in milliseconds; then the next one is asked.
    private static let lookMilliseconds = 2000

    /// The node that responded last. It is asked first, so a node that hangs causes only one wait.
    private(set) var current: Candidate
    /// Living members but the given node, those that drain last.
    private(set) var others: [Candidate] = []
    private let given: Candidate
    private let cluster: String

    /// - Parameter status: what the node at `place` has said.
    init(status: ClusterStatus, place: AdminPlace) {
        given = Candidate(name: status.node, place: place)
        current = given
        cluster = status.cluster
        remember(status)
    }

    /// The best first.
    var candidates: [Candidate] { [current] + ([given] + others).filter { $0 != current } }

    /// Whether an answer is from whom it was expected. A member's admin address may be a loopback address, which
    /// names somebody else when it is used on another host.
    func accepts(_ status: ClusterStatus, from candidate: Candidate) -> Bool {
        status.cluster == cluster && status.node == candidate.name
    }

    mutating func status(by client: AdminClient) async throws(CommandError) -> ClusterStatus {
        try await ask("/v1/status", by: client) { $0 }
    }

    mutating func overview(by client: AdminClient) async throws(CommandError) -> OverviewReport {
        try await ask("/v1/overview", by: client) { $0.status }
    }

    /// The first answer that counts; throws what went wrong at the given node where there is none.
    private mutating func ask<Report: Decodable>(
        _ path: String,
        by client: AdminClient,
        status: (Report) -> ClusterStatus
    ) async throws(CommandError) -> Report {
        var failure = CommandError(.unreachable, "the node at \(given.place) is no longer \(given.name)")
        for candidate in candidates {
            do throws(CommandError) {
                let report: Report = try await client.at(candidate.place).get(path, milliseconds: Self.lookMilliseconds)
                guard accepts(status(report), from: candidate) else { continue }
                current = candidate
                remember(status(report))
                return report
            } catch {
                if candidate == given { failure = error }
            }
        }
        throw failure
    }

    private mutating func remember(_ status: ClusterStatus) {
        let living = status.members.filter { $0.lifecycle != .left && $0.liveness != .down && $0.name != given.name }
        // A node that ends, or has just started, knows of nobody; they may be there all the same.
        if living.isEmpty { return }
        let ordered = living.filter { $0.lifecycle != .draining } + living.filter { $0.lifecycle == .draining }
        others = ordered.prefix(Self.othersMax).compactMap { member in
            guard var place = AdminPlace(member.admin, defaultPort: ClientOptions.defaultPort) else { return nil }
            // Members are alike: who was asked by TLS is not the only one that speaks it.
            if case .secured = given.place, case .address(let address) = place { place = .secured(address) }
            return Candidate(name: member.name, place: place)
        }
    }
}
