import AdminServer
import FoundationEssentials
import NodeRuntime
import PeerProtocol
import Synchronization

/// Collects other members' reports over the links between nodes, because their admin ports may be on loopback.
final class MemberReports: Sendable {
    /// How long to wait for the members' responses.
    private static let patienceMilliseconds = 300

    private let node: Node
    /// When each member's outstanding requests were sent. They time out after a second.
    private let open = Mutex<[String: [ContinuousClock.Instant]]>([:])

    init(node: Node) {
        self.node = node
    }

    func ask<Report: Decodable>(
        _ typed: Get<Report>,
        query: String = "",
        of members: [String],
        isPatient: Bool = false
    ) async -> [String: Report] {
        await ask(typed.route.target(query), of: members, isPatient: isPatient)
    }

    /// The timely responses to a GET of `target`, by member name. Skips a member that has an overdue request.
    ///
    /// - Parameters:
    ///   - isPatient: for large, one-time requests: skips no member and waits the full timeout of a second.
    ///   - limit: replaces the time to wait.
    func ask<Report: Decodable>(
        _ target: String,
        of members: [String],
        isPatient: Bool = false,
        waitingAtMost limit: Duration? = nil
    ) async -> [String: Report] {
        let (answers, arrival) = AsyncStream<(String, PeerAnswer?)>.makeStream()
        let (now, patience) = (ContinuousClock.now, Duration.milliseconds(Self.patienceMilliseconds))
        let until = now + (limit ?? (isPatient ? .seconds(1) : patience))
        var awaited: Set<String> = []
        for member in members {
            let isLate = open.withLock { open in
                if !isPatient, let oldest = open[member]?.first, oldest + patience <= now { return true }
                open[member, default: []].append(now)
                return false
            }
            if isLate { continue }
            awaited.insert(member)
            Task {
                let answer = await node.ask(node: member, target) ?? nil
                open.withLock { open in
                    open[member]?.removeAll { $0 == now }
                    if open[member]?.isEmpty == true { open[member] = nil }
                }
                arrival.yield((member, answer))
            }
        }
        if awaited.isEmpty { return [:] }
        let timer = Task {
            try? await Task.sleep(until: until)
            arrival.finish()
        }
        defer { timer.cancel() }
        var reports: [String: Report] = [:]
        for await (member, answer) in answers {
            if let answer, answer.status == 200 {
                reports[member] = try? JSONDecoder().decode(Report.self, from: Data(answer.body))
            }
            awaited.remove(member)
            if awaited.isEmpty { break }
        }
        return reports
    }
}
