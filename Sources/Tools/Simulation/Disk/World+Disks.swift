import CacheNode
import CacheStore
import ClusterCore

// The disks of the disk tier: which machines have one, and their faults.

extension World {
    func makeDisk(for index: Int) -> SimulatedDisk? {
        guard let load = options.load.disk, !load.isMixed || index.isMultiple(of: 2) else { return nil }
        return SimulatedDisk(load, seed: KeyHash.mix(options.seed ^ 0x6469_736b) &+ UInt64(index))
    }

    /// Nil if the machine has no disk.
    func openDisk(of node: SimulatedNode) -> (log: DiskLog, driver: DiskDriver)? {
        guard let load = options.load.disk, let disk = node.disk else { return nil }
        let driver = DiskDriver(self, disk)
        let log = DiskLog(
            load.configuration,
            owner: node.id,
            seed: disk.newSeed(),
            host: driver,
            rules: options.rules.replication
        )
        return (log, driver)
    }

    /// Starts the writer of a new process.
    func startDisk(_ driver: DiskDriver, in process: Process, kept: KeptMemory?) {
        process.disk = driver
        driver.start(in: process)
        guard let start = diskStatistics(of: process)?.start else { return }
        log("the disk of \(process.node.name) is \(start)")
        // With a healthy disk this excuses nothing.
        guard start == .discarded, driver.disk.hasHadFault else { return }
        noteLostStore(of: process.node.index)
        // A kept store goes on without the items that were on the disk. Another node of their slice must supply them.
        for hash in kept?.hashes.subtracting(itemHashes(at: process)) ?? [] {
            let slice = Slice.index(of: hash)
            let hasCopy = runningMembers.contains { other in
                other !== process
                    && other.shards.withShard(other.shards.index(of: slice)) { $0.serves(slice) || $0.isEqual(slice) }
            }
            if !hasCopy { losses.noteEviction(of: hash, .lostOnDisk, at: time) }
        }
    }

    func diskStatistics(of process: Process) -> DiskStatistics? {
        process.shards.disk?.statistics(now: process.node.instant(at: time))
    }

    /// The fault lasts so long, while later steps run.
    func breakDisk(_ index: Int, _ fault: DiskFault, milliseconds: UInt64) {
        guard let disk = nodes[index].disk else { return }
        log("the disk of \(nodes[index].name) has \(fault) for \(milliseconds) ms")
        faults.noteFault(of: .node(index))
        disk.begin(fault, at: time, until: time + milliseconds * 1_000_000)
    }

    func backUpDisk(_ index: Int) {
        if let disk = nodes[index].disk { disk.backup = disk.contents }
    }

    /// Kills the process, if it runs, and puts back the file of the last `backUpDisk`. Without one nothing happens.
    func restoreDisk(_ index: Int) {
        guard let backup = nodes[index].disk?.backup else { return }
        replaceContents(of: index, by: backup)
        log("the disk of \(nodes[index].name) is restored")
    }

    /// The same with the present file of another machine.
    func copyDisk(from source: Int, to index: Int) {
        guard let contents = nodes[source].disk?.contents, nodes[index].disk != nil else { return }
        replaceContents(of: index, by: contents)
        log("\(nodes[index].name) has a copy of the disk of \(nodes[source].name)")
    }

    private func replaceContents(of index: Int, by contents: DiskContents) {
        crash(index)
        nodes[index].disk?.contents = contents
        // The file is sound, but not the one that a saved store refers to.
        if nodes[index].keptMemory != nil { nodes[index].disk?.contents.isDamaged = true }
    }

    /// Whether a fault of some disk may have held up a request since then.
    func hasDiskTrouble(since start: UInt64) -> Bool {
        options.load.disk != nil
            && nodes.contains { $0.disk.map { $0.hasTrouble(since: start) || $0.has(.slowWrites, at: start) } == true }
    }

    /// Whether a node's disk has just had a fault of that kind. It is slow only beside a majority that is not.
    func hasSickDisk(_ index: Int, _ cause: SickEvidence.Cause) -> Bool {
        func has(_ faults: [DiskFault], _ node: SimulatedNode, at time: UInt64) -> Bool {
            faults.contains { node.disk?.has($0, at: time) == true }
        }
        // The evidence covers up to 3.5 s, and a failed write counts until it is repeated a second later.
        let (node, start) = (nodes[index], time - min(time, 4_500_000_000))
        switch cause {
        case .failingDisk:
            // Errors show at each disk's next request, so one of several can look like the only one. Damaged records
            // show at any later time.
            return has([.readErrors, .writeErrors], node, at: start) || node.disk?.contents.isDamaged == true
        case .slowDisk:
            let faults: [DiskFault] = [.stall, .slowWrites]
            return has(faults, node, at: start) && 2 * nodes.count { has(faults, $0, at: time) } < nodes.count
        default: return false
        }
    }

    func run(_ race: DiskRace) {
        guard var script = DiskRaceScript(self) else {
            return fail(.setUp, "'diskRace \(race)' needs the option diskAfter, a disk at n2 and at most 1000 keys")
        }
        script.run(race)
    }
}
