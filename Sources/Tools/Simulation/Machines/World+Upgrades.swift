import CacheStore
import ClusterControl
package import ClusterCore
import Membership

// Programs of different versions, upgrade commands, and settings that the cluster log records.

extension World {
    /// The machine runs the program that supports this cluster version from its next start on.
    package func install(_ program: ClusterVersion, on index: Int) {
        log("\(nodes[index].name) gets the program of cluster version \(program)")
        nodes[index].program = program
    }

    @discardableResult
    func upgrade(_ order: UpgradeOrder, at index: Int) -> OrderOutcome {
        guard let process = nodes[index].process else { return .refused(.nodeStopped) }
        let outcome = tell(process) { $0.upgrade(order, &$1) }
        log("\(nodes[index].name) gets 'upgrade \(order)': \(outcome)")
        finishTurn(process, process.threads[0])
        return outcome
    }

    /// A drawn fault may just have cost the node its lease, so that it would refuse. An operator then waits, and tries again.
    func finalize(at index: Int) {
        func lacksLease() -> Bool { nodes[index].process.map { !$0.control.snapshot(now: now($0)).hasLease } ?? false }
        if options.isDrawn, lacksLease() { _ = run(atMostMilliseconds: 5000) { !lacksLease() } }
        upgrade(.finalize, at: index)
    }

    /// The peer protocol versions that a process offers in its hellos.
    func protocolVersions(_ process: Process) -> ClosedRange<UInt16> {
        min(process.control.clusterVersion, process.program).peerProtocol...process.program.peerProtocol
    }

    /// Whether two processes can open a connection for gossip, whose hellos are not simulated.
    func haveCommonProtocol(_ left: Process, _ right: Process) -> Bool {
        protocolVersions(left).overlaps(protocolVersions(right))
    }

    /// Changes a machine's `replicas` setting and reloads it.
    package func setReplicas(_ replicas: Int, on index: Int) {
        log("\(nodes[index].name) is configured with \(replicas) replicas")
        nodes[index].replicas = replicas
        monitor.replicas = min(monitor.replicas, replicas)
        reload(index)
    }

    /// Changes a machine's `partition` setting and reloads it.
    package func setPartition(_ policy: PartitionPolicy, on index: Int) {
        log("\(nodes[index].name) is configured with partition \(policy)")
        nodes[index].partition = policy
        if !isSafe(policy) { monitor.hasHadUnsafePolicy = true }
        reload(index)
    }

    /// Changes a machine's `fence-delay` setting and reloads it.
    func setFenceDelay(milliseconds: UInt64, on index: Int) {
        log("\(nodes[index].name) is configured with a fence delay of \(milliseconds) ms")
        nodes[index].fenceDelayMilliseconds = milliseconds
        reload(index)
    }

    func reload(_ index: Int) {
        guard let process = nodes[index].process else { return }
        process.control.adopt(changeableSettings(of: nodes[index]))
        if !process.isPaused { finishTurn(process, process.threads[0]) }
    }

    func changeableSettings(of node: SimulatedNode) -> ChangeableSettings {
        var settings = ChangeableSettings()
        settings.rereplicationDelayMilliseconds = options.rereplicationDelayMilliseconds
        settings.roomWaitMilliseconds = options.roomWaitMilliseconds
        if let delay = options.finalizeDelayMilliseconds { settings.finalizeDelayMilliseconds = delay }
        settings.forgetAfterMilliseconds = options.forgetAfterMilliseconds
        settings.replicas = node.replicas
        settings.savesOnStop = node.savesOnStop
        if options.load.hasCompression {
            let modes: [CompressionMode] = [.always, .whenFull, .always, .off]
            let draw = KeyHash.mix(time) &+ UInt64(node.index)
            let mode = modes[Int(draw % UInt64(modes.count))]
            settings.compression = CompressionSetting(mode, isAutomatic: KeyHash.mix(draw).isMultiple(of: 2))
        }
        settings.reservations = reservations
        if node.isMember { settings.access = apps.access(of: node) }
        (settings.sessions, settings.afterOutage) = (sessions, options.load.afterOutage)
        settings.partition = node.partition
        settings.fenceDelayMilliseconds = node.fenceDelayMilliseconds
        if let applications, applications.isOn {
            settings.cacheAside = applications.load.settings
        }
        return settings
    }

    /// Fails unless all running members are at this cluster version within `limit` milliseconds.
    func awaitVersion(_ version: ClusterVersion, within limit: UInt64) {
        func differing() -> Process? { runningMembers.first { $0.control.clusterVersion != version } }
        guard !run(atMostMilliseconds: limit, until: { differing() == nil }), let process = differing() else { return }
        fail("VERSION: \(process.node.name) is at cluster version \(process.control.clusterVersion), not \(version)")
    }

    /// Fails unless all running members use this number of replicas within `limit` milliseconds.
    func awaitReplicas(_ replicas: Int, within limit: UInt64) {
        func differing() -> Process? { runningMembers.first { $0.control.replicas != replicas } }
        guard !run(atMostMilliseconds: limit, until: { differing() == nil }), let process = differing() else { return }
        fail("SETTINGS: \(process.node.name) uses \(process.control.replicas) replicas, not \(replicas)")
    }

    /// A node that has a lease in a cluster whose version its program does not support.
    func outdatedProgram(among serving: [Process]) -> String? {
        guard let version = serving.map({ $0.control.clusterVersion }).max(),
            let process = serving.first(where: { $0.program < version })
        else { return nil }
        return "VERSION: \(process.node.name) has a lease, but does not support cluster version \(version)"
    }
}
