import CacheNode
import Synchronization

/// A limit at which a node or a gateway turns clients away.
package enum ClientLimit: CaseIterable, Sendable {
    case connections, descriptors, gatewayLinks, bufferMemory, handshakes, watchers, itemSize, storeMemory

    /// The limits that cost a client its connection. Libraries hide that as misses, so `status` warns of them.
    static let ofConnections: [ClientLimit] = [.connections, .descriptors, .gatewayLinks, .bufferMemory]
}

extension SharedState {
    /// How often the limit was reached since the start.
    package func refusalCount(at limit: ClientLimit) -> UInt64 {
        switch limit {
        case .connections: counters.connectionsRejected.load(ordering: .relaxed)
        case .descriptors: counters.acceptPauses.load(ordering: .relaxed)
        case .gatewayLinks: gateways.overLimitCount.load(ordering: .relaxed)
        case .bufferMemory: workers.reduce(0) { $0 + $1.counters.loadBuffers().stalledClients }
        case .handshakes: counters.greetingsRefused.load(ordering: .relaxed)
        case .watchers: watchers.statistics.refusedWatchers
        case .itemSize: workers.reduce(0) { $0 + $1.counters.load().tooLarge }
        case .storeMemory: workers.reduce(0) { $0 + $1.counters.load().noMemory }
        }
    }

    package var refusedConnectionCount: UInt64 { ClientLimit.ofConnections.reduce(0) { $0 + refusalCount(at: $1) } }
}
