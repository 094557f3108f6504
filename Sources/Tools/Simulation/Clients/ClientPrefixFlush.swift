import CacheNode
import CacheStore
import ClusterCore

/// Clients send `flush_prefix` at the same time, one for each prefix, each to some node or gateway.
enum ClientPrefixFlush {
    /// How long a flush may go on after its client has got an error or lost its connection: it is sent again until its
    /// deadline, and has the same time in its queue.
    private static let aftermathNanoseconds: UInt64 = 11_000_000_000

    /// Lets no time pass. Another tenant, if there is one, flushes the prefixes of most keys, which must affect no client.
    static func begin(_ prefixes: [String], in world: World) {
        let open = (world.runningMembers + world.gatewayMachines.compactMap(\.process)).filter {
            $0.isAlive && $0.isOpen && !$0.isPaused && !$0.drainFinished && $0.node.takesClients
        }
        for prefix in prefixes {
            guard let process = open.randomElement(using: &world.random) else { return }
            send(prefix, to: process.node, in: world)
        }
        world.sendAsOtherTenant(["flush_prefix r\r\n", "flush_prefix l\r\n"])
    }

    private static func send(_ prefix: String, to machine: SimulatedNode, in world: World) {
        let text = "a client's flush of \(prefix) at \(machine.name)"
        world.log("\(text) begins")
        let spared: SessionPrefixes = world.sessions.matches(prefix) ? .empty : world.sessions
        let write = world.history.beginFlush(
            at: world.time,
            matching: FlushFilter(prefixes: [prefix], sparing: spared),
            isRunning: { true }
        )
        let ticket = prefix == AsideLoad.prefix ? world.applications?.rows.commit(nil, at: world.time) : nil
        let request = FailedRequest(sentAt: world.time, coordinator: machine, keys: nil)
        let connection = ApplicationConnection(world, to: machine, address: 0)
        connection.judgesErrors = false
        connection.send("flush_prefix \(prefix)\r\n", expecting: .line) { [unowned world] answer in
            connection.close()
            world.log("\(text) ends: \(String(describing: answer))")
            let isDone = answer?.line == "OK"
            if isDone, let ticket { world.applications?.rows.acknowledge(ticket, at: world.time) }
            if isDone, world.cause(of: request) == .nothing {
                return world.history.endFlush(write, isDone: true, at: world.time)
            }
            // What an earlier primary of the queue has sent for it may arrive after the reply.
            if isDone { world.history.noteEffect(ofFlush: write, at: world.time) }
            world.history.endFlush(write, isDone: false, at: world.time + aftermathNanoseconds)
            guard !isDone, let answer, !mayRefuse(answer, in: world) else { return }
            world.judgeFailure(request, "\(text) has got \(answer)")
        }
    }

    /// Whether the cluster may be unfinalized, or the flush has waited for a sweep.
    private static func mayRefuse(_ answer: Answer, in world: World) -> Bool {
        guard case .error(let line) = answer else { return false }
        return line.hasPrefix("SERVER_ERROR flush_prefix needs")
            ? world.options.program < .newest : world.runningMembers.contains(where: PrefixFlush.hasRules)
    }
}
