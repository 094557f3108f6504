import CacheNode
import ClusterCore
import Synchronization

/// What the threads of a process share about relays. Any thread may use it.
package final class RelayRegister: Sendable {
    package struct Statistics: Sendable {
        /// The members that this process reaches through a relay, by name.
        package var links: [(to: String, via: String)]
        /// These three describe the traffic that this process relays for others.
        package var connections: Int
        package var bytes: UInt64
        package var refusals: UInt64
    }

    let connections = Atomic<Int>(0)
    let bytes = Atomic<UInt64>(0)
    let refusals = Atomic<UInt64>(0)
    let topology = Mutex<Topology?>(nil)
    let relays = Mutex<[NodeID: NodeID]>([:])

    func name(of node: NodeID) -> String { topology.withLock { $0?.peer(withID: node)?.name } ?? "\(node)" }

    package var statistics: Statistics {
        let links = relays.withLock { $0 }.map { (to: name(of: $0.key), via: name(of: $0.value)) }
        return Statistics(
            links: links.sorted { $0.to < $1.to },
            connections: connections.load(ordering: .relaxed),
            bytes: bytes.load(ordering: .relaxed),
            refusals: refusals.load(ordering: .relaxed)
        )
    }
}
