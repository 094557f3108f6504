import ClusterControl
import ClusterCore
import SimulationSupport

// Faults of data directories and disks: wipes, backups, clones, reused addresses and slow syncs.

extension World {
    /// Kills the process, if it runs, and empties its directory.
    package func wipe(_ index: Int) {
        replaceDirectory(of: index, by: DataDirectory(id: NodeID(using: &random)))
        log("\(nodes[index].name) has an empty directory")
    }

    package func backUp(_ index: Int) {
        log("the directory of \(nodes[index].name) is backed up")
        nodes[index].backup = nodes[index].directory
    }

    /// Kills the process, if it runs, and restores the last backup. Without a backup nothing happens.
    package func restore(_ index: Int) {
        guard let backup = nodes[index].backup else { return }
        replaceDirectory(of: index, by: backup)
        log("the directory of \(nodes[index].name) is restored")
    }

    /// Puts a machine with another name and an empty directory at this machine's address. Steps keep using its number.
    package func replaceMachine(_ index: Int) {
        wipe(index)
        nodes[index].backup = nil
        nodes[index].disk = makeDisk(for: index)
        nodes[index].name += "b"
        log("\(nodes[index].name) takes over the address of \(nodes[index].host)")
    }

    private func replaceDirectory(of index: Int, by directory: DataDirectory) {
        crash(index)
        nodes[index].directory = directory
        nodes[index].keptMemory = nil
        monitor.replacedDirectories.insert(index)
        // These may be a quorum of the voters.
        if monitor.replacedDirectories.count >= min(2, members.count - 1) { excuseLostLog() }
    }

    /// Starts a new machine with a copy of this machine's directory and the cluster's seeds.
    package func clone(_ index: Int) {
        start(addClone(of: index))
    }

    /// Starts a clone of each of these machines, seeded only with each other. They must stay out of the cluster.
    ///
    /// The clone of a node that is down, stopping or has left is not started: it would be that node at a new address.
    package func cloneApart(_ originals: [Int]) {
        let clones = originals.map { addClone(of: $0) }
        for index in clones { nodes[index].role = .outsider(seeds: clones) }
        for (original, index) in zip(originals, clones)
        where nodes[original].process?.drainFinished == false && !monitor.stopped.contains(original) { start(index) }
    }

    /// Ends the machines of `cloneApart` and `addCluster` for good.
    package func removeClones() {
        for node in nodes where !node.isMember && !node.isRetired {
            node.role = .removed
            if let process = node.process { end(process, isOrderly: true) }
        }
    }

    private func addClone(of original: Int) -> Int {
        let index = addNode()
        nodes[index].directory = nodes[original].directory
        nodes[index].program = nodes[original].program
        if let contents = nodes[original].disk?.contents { nodes[index].disk?.contents = contents }
        log("\(nodes[index].name) is a clone of \(nodes[original].name)")
        return index
    }

    func restartAsNewNode(_ process: Process, _ identity: NewIdentity) {
        let node = process.node
        log("\(node.name) restarts as a new node: \(identity)")
        if process.hasHadLease, node.isMember { fail("DISPLACED: \(node.name) was serving and gave up its id") }
        end(process, isOrderly: true)
        node.directory.renew(as: identity, id: NodeID(using: &random))
        schedule(.restart(node: node.index), after: 5_000_000)
    }

    /// Every sync of this machine takes so long from now on; 0 restores the usual speed.
    package func slowDisk(_ index: Int, milliseconds: UInt64) {
        log("syncs of \(nodes[index].name) take \(milliseconds) ms")
        nodes[index].syncMilliseconds = milliseconds
        faults.noteFault(of: .node(index))
    }

    /// Schedules the end of a sync. A process syncs one write after the other.
    func scheduleSync(_ kind: Event.Kind, of process: Process) {
        let usual =
            UInt64.random(in: 0..<50, using: &random) == 0
            ? UInt64.random(in: 5_000_000...40_000_000, using: &random)
            : UInt64.random(in: 100_000...2_000_000, using: &random)
        process.lastSyncEnd = max(time, process.lastSyncEnd) + max(usual, process.node.syncMilliseconds * 1_000_000)
        queue.schedule(kind, at: process.lastSyncEnd)
    }
}
