import CacheNode
import ClusterCore
import PeerProtocol
import Synchronization

/// Sends a gateway's `GatewayNews`. Summaries need no timer, because the node's heartbeats wake the loop four times a second.
struct GatewayReporter {
    private struct Question {
        let news: GatewayNews
        let until: Instant
        let reply: @Sendable (PeerAnswer?) -> Void
        /// The connection that has carried it. The next one repeats it.
        weak var sentOn: TopologyCall?
    }

    private static let summaryMilliseconds: UInt64 = 900
    /// Far less than the longest frame that a node takes from a gateway.
    private static let linesPerFrame = 64
    private static let answerMilliseconds: UInt64 = 3000

    private let shared: SharedState
    /// Nil until the gateway ends.
    private var ending: GatewayNews.Summary.Phase?
    private var summarizedAt: Instant?
    /// The connection that has had a summary.
    private weak var introduced: TopologyCall?
    /// The questions without an answer. The admin ports' connections limit their number.
    private var questions: [UInt32: Question] = [:]
    private var lastQuestion: UInt32 = 0

    init(shared: SharedState) { self.shared = shared }

    mutating func advance(to now: Instant, on call: TopologyCall?) {
        shared.withWatchQueues { $0.expireSubscriptions(now: now) }
        for (id, question) in questions where question.until <= now { finish(id, nil) }
        guard let call, call.takesNews else { return }
        var news: [GatewayNews] = []
        let silence = summarizedAt.map { now.milliseconds(since: $0) }
        if introduced !== call || silence ?? .max >= Self.summaryMilliseconds {
            let phase: GatewayNews.Summary.Phase =
                silence.map { $0 >= GatewayRoster.silenceMilliseconds ? .returned : .running } ?? .started
            news.append(.summary(summary(ending ?? phase)))
            (introduced, summarizedAt) = (call, now)
        }
        for (id, question) in questions where question.sentOn !== call {
            news.append(question.news)
            questions[id]?.sentOn = call
        }
        for case .flush(let flush, _) in shared.tenantRegister.takeNotes() { news.append(.flush(flush)) }
        for tenant in shared.withWatchQueues({ $0.subscribedTenants }) {
            var lines = shared.withWatchQueues { $0.take(subscription: 0, to: tenant) }.split(separator: 0x0a)[...]
            while !lines.isEmpty {
                news.append(
                    .requests(tenant: tenant, lines: Array(lines.prefix(Self.linesPerFrame).joined(separator: [0x0a])))
                )
                lines = lines.dropFirst(Self.linesPerFrame)
            }
        }
        call.send(news)
    }

    /// Says at once that the gateway ends, so that its silence is not taken for a crash.
    mutating func announce(_ phase: GatewayNews.Summary.Phase, now: Instant, on call: TopologyCall?) {
        (ending, introduced) = (phase, nil)
        advance(to: now, on: call)
    }

    /// `advance` sends the question. It waits while the gateway changes its connection, as it does right after its start.
    mutating func ask(tenant: String, key: [UInt8], now: Instant, reply: @escaping @Sendable (PeerAnswer?) -> Void) {
        lastQuestion &+= 1
        questions[lastQuestion] = Question(
            news: .question(id: lastQuestion, tenant: tenant, key: key),
            until: now.advanced(byMilliseconds: Self.answerMilliseconds),
            reply: reply
        )
    }

    /// When the oldest question is given up.
    var nextDeadline: Instant { questions.values.map(\.until).min() ?? .distantFuture }

    mutating func finish(_ id: UInt32, _ answer: PeerAnswer?) { questions.removeValue(forKey: id)?.reply(answer) }

    func watch(_ tenants: [UInt32], now: Instant) {
        shared.withWatchQueues { for tenant in tenants { $0.subscribe(0, to: tenant, now: now) } }
    }

    private func summary(_ phase: GatewayNews.Summary.Phase) -> GatewayNews.Summary {
        let (configuration, names) = (shared.configuration, shared.clientTenants)
        let (counts, open) = shared.tenantRegister.withState { state in
            state.ledger.keep(names)
            return (state.ledger.take(), state.ledger.connections)
        }
        let connections = Dictionary(open.map { ($0.key.tenant, $0.value) }, uniquingKeysWith: +)
        let name = GatewayRoster.word(configuration.name)
        var summary = GatewayNews.Summary(name: name, version: configuration.version, phase: phase)
        summary.connections = UInt32(clamping: shared.connections.load(ordering: .relaxed))
        summary.obstacle = shared.localReadObstacle
        summary.tenants = names.map { number, name in
            .init(
                name: name,
                connections: UInt32(clamping: connections[number] ?? 0),
                counts: counts[number] ?? .init()
            )
        }
        return summary
    }
}
