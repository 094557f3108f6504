import AdminServer
import CacheNode
import ClusterControl
import ClusterCore
import Membership
import NodeRuntime
import Reactor
import Synchronization

/// Finds the nodes and gateways that do without local reads. A gateway tells only the node that it follows, so all
/// members are asked.
final class LocalReadSurvey: Sendable {
    struct Process: Codable, Sendable {
        var name: String
        var isGateway: Bool
        /// A `LocalReadObstacle`.
        var obstacle: UInt8
    }

    /// `status` may be polled, so it asks the members at most this often.
    private static let refreshMilliseconds: UInt64 = 1000
    /// A paused member must not hold `status` up. Its previous answer counts then.
    private static let patience = Duration.milliseconds(50)

    private let node: Node
    private let others: MemberReports
    /// By the name of the member that has answered.
    private let state = Mutex((answers: [String: [Process]](), refreshAt: Instant(nanoseconds: 0)))

    init(node: Node, others: MemberReports) { (self.node, self.others) = (node, others) }

    /// This node, and the gateways that follow it.
    var own: [Process] {
        let gateways = node.shared.tenantRegister.withState { $0.roster.gateways.values.filter(\.isFollowing) }
        let all =
            gateways.map { ($0.name, true, $0.obstacle) }
            + [(node.shared.configuration.name, false, node.shared.localReadObstacle)]
        return all.compactMap { name, isGateway, obstacle in
            obstacle.map { Process(name: name, isGateway: isGateway, obstacle: $0.rawValue) }
        }
    }

    /// Nil if there are none.
    ///
    /// - Parameter isThorough: asks the members in any case, and waits longer.
    func gaps(isThorough: Bool = false) async -> [LocalReadGap]? {
        let now = SystemClock.monotonic()
        if isThorough || state.withLock({ $0.refreshAt <= now }) {
            let members = await node.otherLivingMembers()
            let heard: [String: HeardGateways] = await others.ask(
                MemberQuestion.gateways.target,
                of: members,
                isPatient: isThorough,
                waitingAtMost: isThorough ? nil : Self.patience
            )
            state.withLock { state in
                state.answers = state.answers.filter { members.contains($0.key) }
                for (member, answer) in heard { state.answers[member] = answer.withoutLocalReads }
                state.refreshAt = now.advanced(byMilliseconds: Self.refreshMilliseconds)
            }
        }
        return Self.gaps(of: own + state.withLock { $0.answers.values.flatMap(\.self) })
    }

    /// Groups processes by their obstacles; nil if there are none.
    static func gaps(of processes: [Process]) -> [LocalReadGap]? {
        let gaps = LocalReadObstacle.allCases.compactMap { obstacle -> LocalReadGap? in
            let group = processes.filter { $0.obstacle == obstacle.rawValue }
            guard !group.isEmpty else { return nil }
            return LocalReadGap(
                nodes: group.filter { !$0.isGateway }.map(\.name).sorted(),
                gateways: Set(group.filter(\.isGateway).map(\.name)).sorted(),
                cause: obstacle.cause,
                remedy: obstacle.remedy
            )
        }
        return gaps.isEmpty ? nil : gaps
    }
}
