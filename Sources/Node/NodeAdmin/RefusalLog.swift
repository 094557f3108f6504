import ClusterCore
import Logging
import NodeRuntime

/// Logs that clients were turned away: one line a minute for each limit, with the count since the last line.
struct RefusalLog {
    private static let intervalMilliseconds: UInt64 = 60_000

    private var logged: [ClientLimit: (count: UInt64, at: Instant)] = [:]

    mutating func advance(to now: Instant, _ shared: SharedState, _ logger: Logger) {
        for limit in ClientLimit.allCases {
            if let last = logged[limit], now.milliseconds(since: last.at) < Self.intervalMilliseconds { continue }
            let (count, before) = (shared.refusalCount(at: limit), logged[limit]?.count ?? 0)
            guard count > before, let message = Self.message(for: limit) else { continue }
            logged[limit] = (count, now)
            logger.warning(message, metadata: ["count": "\(count - before)"])
        }
    }

    private static func message(for limit: ClientLimit) -> Logger.Message? {
        switch limit {
        case .connections:
            "refused client connections: look for a client that leaks them, or raise client.max-connections"
        // The listeners log it, with the system's error.
        case .descriptors: nil
        case .gatewayLinks: "refused connections of gateways: raise the open file limit, or give gateways fewer workers"
        case .bufferMemory: "closed stalled client connections: repair those clients, or raise store.buffer-memory"
        case .handshakes: "refused connections to the cluster port: too many others have not completed their handshake"
        case .watchers: "refused watch commands: close the connections of other watchers"
        case .itemSize: "refused items that are too large: store smaller values, or raise store.max-item-size"
        case .storeMemory: "refused writes for lack of memory: store smaller values, or raise store.memory"
        }
    }
}
