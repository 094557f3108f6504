import CacheNode
import Synchronization

/// Enters a worker's connections in the process's `ConnectionShares`, and closes those for which there is no room.
struct ShareKeeper {
    enum Occasion {
        /// The client has just connected or logged in, and has had no reply to a request.
        case arrival
        /// The client has had its time to log in.
        case timeout
        /// The previous process has admitted the client.
        case inheritance
    }

    let worker: Worker

    private var shared: SharedState { worker.shared }

    /// Counts a connection for its tenant, once that is known.
    func place(_ connection: ClientConnection, at occasion: Occasion) {
        let session = connection.session
        guard let tenant = session.shareTenant, tenant != connection.share, connection.needsShare else { return }
        if connection.share != nil || occasion == .inheritance {
            release(connection)
            count(1, tenant: tenant)
            connection.share = tenant
            return
        }
        let group = ConnectionShares.Group(tenant: tenant, worker: Int(worker.index))
        let limit = shared.connectionsMax.load(ordering: .relaxed)
        switch shared.connectionShares.withLock({ $0.admit(to: group, limit: limit) }) {
        case .admit: connection.share = tenant
        case .displace(let other):
            connection.share = tenant
            shared.workers[other.worker].post(.displace(tenant: other.tenant))
        case .refuse where occasion == .timeout: turnAway(connection)
        case .refuse:
            // It keeps a spare connection until the timeout, even after a request: a binary client may log in at any time.
            if session.mayChangeTenant { return }
            countRefusal(of: connection)
            session.refuse()
            worker.touch(connection)
        }
    }

    /// Closes the tenant's connection that has been silent for longest.
    func displace(tenant: UInt32, among connections: [ClientConnection]) {
        let oldest = connections.filter { $0.share == tenant }.min {
            $0.activity.at.load(ordering: .relaxed) < $1.activity.at.load(ordering: .relaxed)
        }
        // If all have closed meanwhile, one of them was subtracted twice.
        guard let oldest else { return count(1, tenant: tenant) }
        oldest.share = nil
        turnAway(oldest)
    }

    func release(_ connection: ClientConnection) {
        if let tenant = connection.share.take() { count(-1, tenant: tenant) }
    }

    /// The requests that have arrived still run, because they may be deletes.
    private func turnAway(_ connection: ClientConnection) {
        countRefusal(of: connection)
        connection.shutDown(worker)
    }

    private func countRefusal(of connection: ClientConnection) {
        shared.counters.connectionsRejected.add(1, ordering: .relaxed)
        connection.session.countRefusal()
    }

    private func count(_ change: Int, tenant: UInt32) {
        let group = ConnectionShares.Group(tenant: tenant, worker: Int(worker.index))
        shared.connectionShares.withLock { $0.add(change, to: group) }
    }
}
