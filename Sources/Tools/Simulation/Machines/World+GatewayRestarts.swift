import CacheNode
import ClusterControl
import ClusterCore

// How gateways end: kills, orderly stops and hot restarts. A supervisor starts each of them again.

/// What a gateway's hot restart passes to the next process.
struct GatewayHandoff {
    var nodes: KnownNodes
    var clients: [KeptClient]
    var deletes: KeptDeletes.Contents?
}

extension World {
    /// Kills all gateways, and starts them again.
    func restartGateways() {
        faults.noteFault(of: .gateways)
        for process in gatewayMachines.compactMap(\.process) { end(process, isOrderly: true) }
        startGateways()
    }

    /// SIGTERM.
    func stopGateways() {
        endGateways("stop") { $0.lifecycle.receiveStopSignal(now: $1, delayMilliseconds: 0, actions: &$2) }
    }

    /// `henge restart`.
    func hotRestartGateways() {
        endGateways("restart") { $0.lifecycle.restart(now: $1, actions: &$2) }
    }

    private func endGateways(
        _ verb: String,
        _ begin: (SimulatedGateway, Instant, inout [GatewayLifecycle.Action]) -> Void
    ) {
        for process in gatewayMachines.compactMap(\.process) {
            guard let gateway = process.gateway, !gateway.lifecycle.isEnding else { continue }
            log("\(process.node.name) is told to \(verb)")
            faults.noteChange(of: .gateways)
            var actions: [GatewayLifecycle.Action] = []
            begin(gateway, process.node.instant(at: time), &actions)
            carryOut(actions, gateway, process)
            finishTurn(process, process.threads[0])
        }
    }

    /// A gateway that is ending, or whose next process has not started.
    var endingGateway: SimulatedNode? { gatewayMachines.first { $0.process?.gateway?.lifecycle.isEnding != false } }

    func advanceLifecycle(of gateway: SimulatedGateway, _ process: Process) {
        let now = process.node.instant(at: time)
        var actions: [GatewayLifecycle.Action] = []
        if gateway.lifecycle.isDrainingClients, process.clients.isEmpty {
            gateway.lifecycle.clientsClosed(now: now, actions: &actions)
        }
        if isQuiet(process) { gateway.lifecycle.clientsPaused(actions: &actions) }
        gateway.lifecycle.advance(to: now, actions: &actions)
        carryOut(actions, gateway, process)
    }

    private func carryOut(_ actions: [GatewayLifecycle.Action], _ gateway: SimulatedGateway, _ process: Process) {
        for action in actions {
            switch action {
            case .reportStopping: break
            case .closeClients:
                process.isOpen = false
                post(.drainClients, to: 1, of: process)
            case .pauseClients: setClientsPaused(true, process)
            case .resumeClients: setClientsPaused(false, process)
            case .finish: replaceGateway(process, with: nil)
            case .restart:
                let next = GatewayHandoff(
                    nodes: gateway.follower.knownNodes,
                    clients: takeClients(of: process),
                    deletes: process.keptDeletes?.contents
                )
                replaceGateway(process, with: next)
            case .abort: preconditionFailure("\(process.node.name) got a second signal")
            }
        }
    }

    private func replaceGateway(_ process: Process, with handoff: GatewayHandoff?) {
        log("\(process.node.name) \(handoff == nil ? "has finished" : "is replaced")")
        // During a fault, pipelined requests can each wait for their deadline, one after the other.
        if !process.clients.isEmpty, monitor.impaired.isEmpty {
            fail("P9: \(process.node.name) closed \(process.clients.count) busy connections")
        }
        end(process, isOrderly: true)
        let delay = UInt64.random(in: 5...60, using: &random) * 1_000_000
        schedule(.startGateway(process.node, handoff), after: delay)
    }
}
