import ClusterCore
import Reactor
import Synchronization

/// Accepts clients up to the connection limit, and spreads them over the workers.
final class ClientAcceptor {
    private let source: any ClientListenerSource
    private let group: ListenerGroup
    private let shared: SharedState
    private var listeners: [ClientListener] = []
    private var nextWorker = 0

    /// Takes no listener from `source` before `open`.
    init(source: any ClientListenerSource, group: ListenerGroup, shared: SharedState) {
        self.source = source
        self.group = group
        self.shared = shared
    }

    /// Starts to accept at all configured places. After an error, those before the failed one stay open until `close`.
    func open() throws(SystemError) {
        for place in shared.configuration.clientPlaces {
            let listener = try source.listener(at: place)
            try group.add(listener.descriptor) { [unowned self] in acceptClients(listener.descriptor, place) }
            listeners.append(listener)
        }
    }

    /// Closes the listeners. Connections that were accepted belong to the workers.
    func close() {
        for listener in listeners {
            group.remove(listener.descriptor)
            listener.close()
        }
        listeners = []
    }

    private func acceptClients(_ listener: Int32, _ place: ClientPlace) {
        let way: ArrivingClient.Way
        switch place {
        case .open: way = .open
        case .local: way = .local
        case .secured:
            guard let certificates = shared.certificates else {
                preconditionFailure("clients come by TLS, and there is no certificate")
            }
            way = .secured(certificates)
        }
        while let descriptor = group.accept(from: listener) {
            shared.counters.connectionsTotal.add(1, ordering: .relaxed)
            let count = shared.connections.add(1, ordering: .relaxed).newValue
            guard count <= shared.connectionsMax.load(ordering: .relaxed) else {
                shared.connections.subtract(1, ordering: .relaxed)
                shared.counters.connectionsRejected.add(1, ordering: .relaxed)
                if case .secured = way {
                } else {
                    var answer = TransmitBuffer()
                    answer.buffer.append("ERROR Too many open connections\r\n")
                    _ = Socket.send(descriptor, from: &answer)
                }
                Socket.close(descriptor)
                continue
            }
            let worker = workerForClient()
            worker.connections.add(1, ordering: .relaxed)
            worker.post(.client(ArrivingClient(descriptor: descriptor, way: way)))
        }
    }

    /// The worker with the fewest clients, so that shares stay even when connections close; of equals, in turn.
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
