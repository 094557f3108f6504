import CacheNode
import Reactor

extension SharedState {
    /// Starts a worker on each loop, and the thread that checks passwords.
    func startWorkers(
        _ loops: [EventLoop],
        loginLoop: EventLoop,
        topology: Topology
    ) throws(SystemError) -> [ThreadHandle] {
        var threads: [ThreadHandle] = []
        for (index, loop) in loops.enumerated() {
            let parcel = Parcel(loop)
            threads.append(
                try ThreadHandle(name: "henge-worker-\(index)") {
                    Worker(index: UInt16(index), loop: parcel.open(), shared: self, topology: topology).run()
                }
            )
        }
        let parcel = Parcel(loginLoop)
        threads.append(try ThreadHandle(name: "henge-logins") { self.logins.run(parcel.open(), self) })
        return threads
    }

    /// After the process has ended for a restart: waits for the workers, and returns the clients. Call it once.
    package func keptClients() -> KeptClients {
        let shares = workers.map { $0.kept.wait() }
        return KeptClients(
            connections: shares.flatMap(\.connections) + unassigned.wait(),
            eventLoops: shares.flatMap(\.eventLoops)
        )
    }
}
