import CacheNode
import ClusterControl
import ClusterCore

// Checks of cluster identity and recovery: who serves, in which cluster, and how soon after a fault.

extension World {
    /// The machines that belong to the cluster under test.
    var members: [SimulatedNode] { nodes.filter(\.isMember) }

    /// Their processes, paused or not.
    var runningMembers: [Process] { nodes.compactMap { $0.isMember ? $0.process : nil } }

    func isServing(_ process: Process) -> Bool {
        !process.isPaused && process.control.leaseUntil > process.node.instant(at: time)
    }

    /// Two nodes that serve belong to one cluster.
    func secondCluster(among serving: [Process]) -> String? {
        guard let first = serving.first,
            let other = serving.first(where: { $0.control.cluster.logIdentity != first.control.cluster.logIdentity })
        else { return nil }
        return "TWO CLUSTERS: \(first.node.name) and \(other.node.name) have leases and follow different logs"
    }

    /// A clone that was seeded only with other clones and serves in the cluster of its original.
    func intruder(among serving: [Process]) -> String? {
        for node in nodes where !node.isMember {
            guard let process = node.process, isServing(process),
                serving.contains(where: { $0.control.cluster.logIdentity == process.control.cluster.logIdentity })
            else { continue }
            return "INTRUDER: \(node.name) was seeded only with other clones, but has a lease in the cluster"
        }
        return nil
    }

    /// Until the cluster has settled, committed entries may be gone: items may be missing and epochs may fall.
    func excuseLostLog() {
        monitor.isLossAllowed = true
        monitor.isLogLost = true
        history.outageFlush = nil
    }

    /// Enters the documented limit: until the cluster has settled, blank nodes may serve as a second cluster. The present
    /// cluster must be the one that continues, and no stale value is excused afterwards.
    func allowSecondCluster() {
        monitor.olderClusterID = runningMembers.lazy.compactMap { $0.control.clusterID }.first
        if monitor.olderClusterID == nil { fail(.setUp, "'allowSecondCluster' needs a running cluster that has an id") }
        excuseLostLog()
    }

    /// Ends the excuses of this file, once the cluster has settled.
    func endRecovery() {
        if let older = monitor.olderClusterID, runningMembers.contains(where: { $0.control.clusterID != older }) {
            fail("YOUNGER CLUSTER: the older cluster did not continue after the merge")
        }
        if monitor.isLogLost {
            monitor.served = Array(repeating: 0, count: Slice.count)
            monitor.logLostUntil = time
        }
        monitor.olderClusterID = nil
        monitor.isLogLost = false
        monitor.replacedDirectories = []
    }

    /// Nil if every member that runs has a lease and every slice is served; else what is missing.
    private func outage() -> String? {
        var isServed = [Bool](repeating: false, count: Slice.count)
        for process in runningMembers where !process.isPaused {
            guard isServing(process) else { return "\(process.node.name) has no lease" }
            process.shards.withEach { shard in shard.servedSlices { slice, _ in isServed[slice] = true } }
        }
        let unserved = isServed.count { !$0 }
        return unserved == 0 ? nil : "\(unserved) slices are not served"
    }

    /// Fails unless there is full service within `limit` milliseconds.
    func awaitService(within limit: UInt64) {
        let began = time
        if run(atMostMilliseconds: limit, until: { outage() == nil }) {
            log("full service after \((time - began) / 1_000_000) ms")
        } else {
            fail(.liveness, "NO SERVICE after \(limit) ms: \(outage() ?? "")")
        }
    }

    /// Runs for so long, and fails if a member loses its lease. Slices may move meanwhile.
    func keepLeases(milliseconds: UInt64) {
        let processes = runningMembers
        func lacking() -> Process? { processes.first { !$0.isAlive || !isServing($0) } }
        guard run(atMostMilliseconds: milliseconds, until: { lacking() != nil }), let process = lacking() else {
            return
        }
        fail(.liveness, "NO SERVICE: \(process.node.name) lost its lease")
    }

    /// Fails if this node has a lease.
    func expectNoLease(_ index: Int) {
        guard let process = nodes[index].process, isServing(process) else { return }
        fail("UNEXPECTED LEASE: \(process.node.name) serves although it should wait")
    }

    /// Fails unless exactly these running members have been fenced since their process started.
    func expectFenced(_ indices: [Int]) {
        for process in runningMembers {
            let wasFenced = process.control.snapshot(now: now(process)).outcomes.generationsEnded > 0
            guard wasFenced != indices.contains(process.node.index) else { continue }
            fail(wasFenced ? "FENCED: \(process.node.name) was fenced" : "\(process.node.name) was never fenced")
        }
    }

    /// Fails if this node has discarded its side of a split.
    func expectContinued(_ index: Int) {
        guard nodes[index].process?.hasRejoined != false else { return }
        fail("DISCARDED: the side of \(nodes[index].name) did not continue after the split")
    }

    /// Runs until the node is about to report what it wrote on its side of a split, for `limit` milliseconds at most. A report
    /// may take less than the interval of the checks, so it is no failure to see none.
    func awaitReport(_ index: Int, within limit: UInt64) {
        func isReporting() -> Bool { nodes[index].process?.control.cluster.isReportingWrites == true }
        _ = run(atMostMilliseconds: limit, checkingEvery: 1, until: isReporting)
    }

    /// Clients reconnect, and from now on only to these machines; to any if there are none.
    func moveClients(to indices: [Int]) {
        log("clients connect to \(indices.isEmpty ? "any node" : "\(indices.map { nodes[$0].name })")")
        for node in nodes { node.takesClients = indices.isEmpty || indices.contains(node.index) }
        for client in clients where client.isIdle { client.disconnect() }
    }
}
