import Synchronization

/// Totals since the start, for statistics. Any thread may add to them and read them.
struct RuntimeCounters: ~Copyable, Sendable {
    let connectionsTotal = Atomic<UInt64>(0)
    let connectionsRejected = Atomic<UInt64>(0)
    let acceptPauses = Atomic<UInt64>(0)
    /// Connections to the cluster port beyond `PeerAcceptor.greetingsMax`.
    let greetingsRefused = Atomic<UInt64>(0)
    /// Connections closed because their clients were silent for too long.
    let idleTimeouts = Atomic<UInt64>(0)
    /// Connections closed because the node was paused in the middle of answering.
    let staleTurns = Atomic<UInt64>(0)
    /// A gateway's connections that nodes closed before their hello.
    let refusalsByNodes = Atomic<UInt64>(0)
    /// Completed TLS handshakes of clients, and connections that closed during theirs.
    let handshakes = Atomic<UInt64>(0)
    let handshakesFailed = Atomic<UInt64>(0)
}

/// Totals that rise with the requests. Each worker has its own, so that no cache line moves between them.
final class TrafficCounters: Sendable {
    let bytesRead = Atomic<UInt64>(0)
    let bytesWritten = Atomic<UInt64>(0)
    let linkCorkLimits = Atomic<UInt64>(0)
    let crossZoneBytes = Atomic<UInt64>(0)
    /// Keeps the next object off these cache lines.
    private let padding = SIMD16<UInt64>()
}
