package import CacheStore
package import ClusterCore

/// What only the process knows of itself.
package struct ProcessFacts: Sendable {
    package var processID: Int32 = 0
    package var uptimeSeconds: UInt64 = 0
    package var userMicroseconds: UInt64 = 0
    package var systemMicroseconds: UInt64 = 0
    package var connections: UInt64 = 0
    package var connectionsMax: UInt64 = 0
    package var connectionsTotal: UInt64 = 0
    package var connectionsRejected: UInt64 = 0
    package var acceptPauses: UInt64 = 0
    package var acceptPausedMicroseconds: UInt64 = 0
    /// After how many seconds of silence clients are disconnected; 0 is never.
    package var idleTimeoutSeconds: UInt64 = 0
    /// How many clients were disconnected for that reason.
    package var idleTimeouts: UInt64 = 0
    package var bytesRead: UInt64 = 0
    package var bytesWritten: UInt64 = 0
    package var workers: UInt64 = 0
    package var memoryBytes: UInt64 = 0
    package var reservations = ReservationMap()
    package var itemBytesMax: UInt64 = 0
    package var clientPort: UInt64 = 0
    package var clientAddress = ""
    /// The path of the Unix socket for clients; empty if there is none.
    package var socketPath = ""
    package var socketMode: UInt32 = 0o700
    package var backlog = 1024
    package var prefixSeparator = ":"
    /// Nil if TLS is not configured.
    package var tls: TLSFacts?
    /// Nil without a disk tier.
    package var disk: DiskFacts?
    package var verbosity: UInt64 = 0
    package var watch = WatchQueues.Statistics()
    /// Name and value of `stats cluster`, in order, without spaces.
    package var cluster: [(name: String, value: String)] = []

    package init() {}
}

/// What the process knows of its TLS clients.
package struct TLSFacts: Sendable {
    /// Completed handshakes, and connections that closed before completing one.
    package var handshakes: UInt64
    package var handshakesFailed: UInt64
    /// The time since the certificate was read.
    package var certificateSeconds: UInt64

    package init(handshakes: UInt64, handshakesFailed: UInt64, certificateSeconds: UInt64) {
        self.handshakes = handshakes
        self.handshakesFailed = handshakesFailed
        self.certificateSeconds = certificateSeconds
    }
}

/// A client's connection, as `stats conns` shows it.
package struct ConnectionFacts: Sendable {
    package var descriptor: Int32
    /// Nil where the connection is gone already.
    package var client: Endpoint?
    package var listener: Endpoint?
    /// The client is connected by a Unix socket, and so has no address.
    package var isLocal: Bool
    /// The time since the client last sent anything.
    package var silentSeconds: UInt64

    package init(
        descriptor: Int32,
        client: Endpoint?,
        listener: Endpoint?,
        isLocal: Bool = false,
        silentSeconds: UInt64
    ) {
        self.isLocal = isLocal
        self.descriptor = descriptor
        self.client = client
        self.listener = listener
        self.silentSeconds = silentSeconds
    }
}

/// What the shell adds to a worker's own statistics.
package protocol StatisticsSource: AnyObject, Sendable {
    func facts() -> ProcessFacts
    /// The sum of all workers' counters, for one tenant or, with 0, in total. `own` are the calling worker's.
    func counters(worker: UInt16, tenant: UInt32, own: CommandCounters) -> CommandCounters
    /// The open connections of all workers' clients.
    func connections() -> [ConnectionFacts]
    /// The address that a client has connected to; nil for a unix socket.
    func listener(of descriptor: Int32) -> Endpoint?
    /// Nil without a TLS listener.
    func certificate() -> CertificateNames?
    /// `stats reset`: every worker's counters go to zero, those of one tenant or, where that is 0, all.
    func resetCounters(tenant: UInt32)
}
