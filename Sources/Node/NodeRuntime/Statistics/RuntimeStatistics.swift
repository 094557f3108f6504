import CacheNode
import ClusterControl
import ClusterCore
import Glibc
import Membership
import Reactor
import Synchronization
import TLS

/// What `stats` shows beyond a worker's own statistics.
final class RuntimeStatistics: StatisticsSource {
    private let shared: SharedState

    init(shared: SharedState) {
        self.shared = shared
    }

    func facts() -> ProcessFacts {
        let configuration = shared.configuration
        var usage = rusage()
        getrusage(__rusage_who_t(RUSAGE_SELF.rawValue), &usage)
        var facts = ProcessFacts()
        facts.processID = getpid()
        facts.uptimeSeconds = SystemClock.monotonic().milliseconds(since: shared.startedAt) / 1000
        facts.userMicroseconds = UInt64(usage.ru_utime.tv_sec) * 1_000_000 + UInt64(usage.ru_utime.tv_usec)
        facts.systemMicroseconds = UInt64(usage.ru_stime.tv_sec) * 1_000_000 + UInt64(usage.ru_stime.tv_usec)
        facts.connections = UInt64(max(0, shared.connections.load(ordering: .relaxed)))
        facts.connectionsMax = UInt64(shared.connectionsMax.load(ordering: .relaxed))
        facts.connectionsTotal = shared.counters.connectionsTotal.load(ordering: .relaxed)
        facts.connectionsRejected = shared.counters.connectionsRejected.load(ordering: .relaxed)
        facts.acceptPauses = shared.counters.acceptPauses.load(ordering: .relaxed)
        facts.acceptPausedMicroseconds = facts.acceptPauses * ListenerGroup.acceptPauseMilliseconds * 1000
        facts.idleTimeoutSeconds = UInt64(shared.idleTimeoutSeconds.load(ordering: .relaxed))
        facts.idleTimeouts = shared.counters.idleTimeouts.load(ordering: .relaxed)
        facts.bytesRead = shared.traffic { $0.bytesRead.load(ordering: .relaxed) }
        facts.bytesWritten = shared.traffic { $0.bytesWritten.load(ordering: .relaxed) }
        facts.workers = UInt64(configuration.workers)
        let limitBytes = configuration.withheldBytes > 0 ? shared.shards?.limitBytes : nil
        facts.memoryBytes = UInt64(limitBytes ?? configuration.memoryBytes)
        if let shards = shared.shards { facts.reservations = shards.reservations }
        facts.itemBytesMax = UInt64(configuration.itemBytesMax)
        for place in configuration.clientPlaces.reversed() where place.tenant == 0 {
            switch place {
            case .open(let endpoint, _):
                facts.clientPort = UInt64(endpoint.port)
                facts.clientAddress = "\(endpoint.address)"
            case .local(let path, let mode, _): (facts.socketPath, facts.socketMode) = (path, mode)
            case .secured: break
            }
        }
        facts.verbosity = UInt64(configuration.verbosity)
        (facts.backlog, facts.prefixSeparator) = (configuration.backlog, configuration.prefixSeparator)
        if let readAt = shared.certificatesReadAt {
            facts.tls = TLSFacts(
                handshakes: shared.counters.handshakes.load(ordering: .relaxed),
                handshakesFailed: shared.counters.handshakesFailed.load(ordering: .relaxed),
                certificateSeconds: SystemClock.monotonic().milliseconds(since: readAt) / 1000
            )
        }
        facts.watch = shared.watchers.statistics
        facts.disk = shared.diskFacts()
        facts.cluster = cluster()
        return facts
    }

    func counters(worker: UInt16, tenant: UInt32, own: CommandCounters) -> CommandCounters {
        var total = own
        for (index, port) in shared.workers.enumerated() where index != Int(worker) {
            total.add(tenant == 0 ? port.counters.load() : port.counters.load(tenant: tenant))
        }
        return total
    }

    func connections() -> [ConnectionFacts] {
        let now = SystemClock.monotonic()
        return shared.workers.flatMap(\.open.all).sorted { $0.descriptor < $1.descriptor }.map { entry in
            ConnectionFacts(
                descriptor: entry.descriptor,
                client: entry.client,
                listener: entry.listener,
                isLocal: entry.isLocal,
                silentSeconds: now.milliseconds(since: min(now, entry.activeAt)) / 1000
            )
        }
    }

    func listener(of descriptor: Int32) -> Endpoint? { try? Socket.localEndpoint(of: descriptor) }

    func certificate() -> CertificateNames? {
        let own = shared.configuration.own
        return shared.certificates.map {
            CertificateNames(
                subjects: $0.subjects,
                own: (own.name, own.cluster.address),
                seeds: shared.configuration.seeds
            )
        }
    }

    func resetCounters(tenant: UInt32) {
        for worker in shared.workers { worker.post(.resetCounters(tenant: tenant)) }
    }

    private func cluster() -> [(name: String, value: String)] {
        var census = ShardCounters()
        shared.shards?.withEach { census.add($0.counters) }
        let until = Instant(nanoseconds: shared.leaseUntil.load(ordering: .relaxed))
        return [
            ("cluster_name", shared.configuration.clusterName),
            ("node_name", shared.configuration.name),
            ("replicas", "\(shared.replicas.load(ordering: .relaxed))"),
            ("serving_lease", until > SystemClock.monotonic() ? "1" : "0"),
            ("slices_handed_over", "\(census.handedOff)"),
            ("slices_begun", "\(census.begun)"),
            ("slices_emptied", "\(census.emptied)"),
            ("slices_learned", "\(census.resynced)"),
            ("slices_lost", "\(census.lost)"),
            ("writes_lost", "\(census.lostWrites)"),
        ]
            + shared.workers.enumerated().map { index, worker in
                ("worker_\(index)_connections", "\(worker.connections.load(ordering: .relaxed))")
            }
    }
}
