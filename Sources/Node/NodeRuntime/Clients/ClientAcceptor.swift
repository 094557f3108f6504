import CacheNode
import ClusterCore
import Glibc
import Reactor
import Synchronization

/// Accepts clients up to the connection limit, and spreads them over the workers.
final class ClientAcceptor {
    /// How long idle connections are held back after a hot restart. A worker needs about 8 ms for a thousand, which would
    /// add to the pause of the clients that are already waiting.
    static let idleDelayMilliseconds: UInt64 = 15
    /// How many of them each worker gets after each such delay.
    static let idleBatchCount = 512
    /// Leaves the loop time for its other work during a flood of connections.
    static let acceptsPerTurnMax = 256

    private let source: any ClientListenerSource
    private let group: ListenerGroup
    private let shared: SharedState
    private var listeners: [ClientListener] = []
    private var nextWorker = 0
    /// Connections of the previous process that no worker has yet.
    private var idle: [KeptConnection] = []
    private var deferred: (@Sendable () -> [KeptConnection])?
    /// When `advance` has something to do.
    private(set) var nextDeadline = Instant.distantFuture

    /// Takes no listener from `source` before `listen` or `open`.
    init(source: any ClientListenerSource, group: ListenerGroup, shared: SharedState) {
        self.source = source
        self.group = group
        self.shared = shared
    }

    /// Listens at all configured places; connections wait in the kernel. After an error, those before the failed one stay
    /// open until `close`.
    func listen() throws(SystemError) {
        for place in shared.configuration.clientPlaces.dropFirst(listeners.count) {
            listeners.append(try source.listener(at: place))
        }
    }

    /// Listens, and starts to accept.
    func open() throws(SystemError) {
        try listen()
        for (place, listener) in zip(shared.configuration.clientPlaces, listeners) {
            try group.add(listener.descriptor) { [unowned self] in acceptClients(listener.descriptor, place) }
        }
    }

    /// Takes the connections of the previous process, even beyond the limit. Idle ones reach the workers with `advance`.
    func adopt(_ connections: InheritedConnections, now: Instant) {
        deferred = connections.deferred
        hold(connections.prompt)
        assignWaiting(now: now)
    }

    private func hold(_ connections: [KeptConnection]) {
        shared.connections.add(connections.count, ordering: .relaxed)
        idle += connections
    }

    func advance(to now: Instant) {
        guard nextDeadline <= now else { return }
        let count = min(idle.count, Self.idleBatchCount * shared.workers.count)
        for connection in idle.suffix(count) { assign(connection) }
        idle.removeLast(count)
        hold(deferred.take()?() ?? [])
        assignWaiting(now: now)
    }

    /// Gives the workers those of the connections that have something to do.
    private func assignWaiting(now: Instant) {
        var requests = idle.map { pollfd(fd: $0.descriptor, events: Int16(POLLIN), revents: 0) }
        // After an error all count as idle, which only delays them.
        _ = poll(&requests, nfds_t(requests.count), 0)
        let waiting = idle.indices.filter {
            requests[$0].revents != 0 || !idle[$0].input.isEmpty || !idle[$0].output.isEmpty
        }
        for index in waiting { assign(idle[index]) }
        for index in waiting.reversed() {
            idle.swapAt(index, idle.count - 1)
            idle.removeLast()
        }
        nextDeadline = now.advanced(byMilliseconds: Self.idleDelayMilliseconds)
        if idle.isEmpty, deferred == nil { (idle, nextDeadline) = ([], .distantFuture) }
    }

    private func takeIdle() -> [KeptConnection] {
        hold(deferred.take()?() ?? [])
        nextDeadline = .distantFuture
        return exchange(&idle, with: [])
    }

    /// Leaves the connections that are still held back to the next process, and the listeners too.
    func endForRestart() { shared.unassigned.fulfill(takeIdle()) }

    /// Closes the listeners. Connections that were accepted belong to the workers.
    func close() {
        for connection in takeIdle() { assign(connection) }
        for listener in listeners {
            group.remove(listener.descriptor)
            listener.close()
        }
        listeners = []
    }

    private func acceptClients(_ listener: Int32, _ place: ClientPlace) {
        let origin: ArrivingClient.Origin
        switch place {
        case .open: origin = .open
        case .local: origin = .local
        case .secured:
            guard let certificates = shared.certificates else {
                preconditionFailure("clients come by TLS, and there is no certificate")
            }
            origin = .secured(certificates)
        }
        for _ in 0..<Self.acceptsPerTurnMax {
            guard let descriptor = group.accept(from: listener) else { return }
            shared.counters.connectionsTotal.add(1, ordering: .relaxed)
            let count = shared.connections.add(1, ordering: .relaxed).newValue
            let excess = count - shared.connectionsMax.load(ordering: .relaxed)
            guard excess <= 0 || (excess <= ConnectionShares.spareCount && !shared.clientTenants.isEmpty) else {
                shared.connections.subtract(1, ordering: .relaxed)
                shared.counters.connectionsRejected.add(1, ordering: .relaxed)
                if case .secured = origin {
                } else {
                    var answer = TransmitBuffer()
                    answer.buffer.append("ERROR Too many open connections\r\n")
                    _ = Socket.send(descriptor, from: &answer)
                }
                Socket.close(descriptor)
                continue
            }
            assign(ArrivingClient(descriptor: descriptor, origin: origin, tenant: place.tenant))
        }
    }

    private func assign(_ kept: KeptConnection) {
        assign(ArrivingClient(descriptor: kept.descriptor, origin: .kept(kept)))
    }

    private func assign(_ client: ArrivingClient) {
        let worker = workerForClient()
        worker.connections.add(1, ordering: .relaxed)
        worker.post(.client(client))
    }

    /// The worker with the fewest clients, so the load stays even when connections close. Ties go round-robin.
    private func workerForClient() -> WorkerPort {
        var best = nextWorker % shared.workers.count
        var fewest = Int.max
        for offset in 0..<shared.workers.count {
            let index = (nextWorker + offset) % shared.workers.count
            let count = shared.workers[index].connections.load(ordering: .relaxed)
            if count < fewest {
                best = index
                fewest = count
            }
        }
        nextWorker = best + 1
        return shared.workers[best]
    }
}
