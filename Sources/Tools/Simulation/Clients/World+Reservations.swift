import CacheNode
import CacheStore
import ClusterControl
import ClusterCore
import PeerProtocol

// Reserved memory: the setting, a load that competes for it, and the check that all stores follow one list.

extension World {
    /// Members report a changed disk tier, and adopt a changed list, within this many milliseconds.
    private static let reservationDelayMax: UInt64 = 5000

    /// Changes `store.reserve` on all machines, and reloads it.
    func reserve(_ list: Reservations) {
        log("all machines are configured with the reservations '\(list.text)'")
        reservations = list
        for node in members {
            if let process = node.process { reportDiskTier(of: process) }
            reload(node.index)
        }
    }

    /// Does the shell's part in suspending reservations. Other schedules do not simulate the reports of a disk tier.
    func reportDiskTier(of process: Process) {
        guard !reservations.isEmpty, let disk = process.shards.disk else { return }
        process.control.note(diskTier: DiskTierReport(sizeBytes: disk.configuration.fileBytes))
    }

    /// Stores items that nobody reads, until each node has been sent so many percent of its memory.
    func flood(percent: Int) {
        let (valueBytes, began) = (4000, time)
        let count =
            runningMembers.count * options.load.memoryBytes / 100 * percent / (options.replicas + 1) / valueBytes
        let failed = countFailures(of: 0..<count, expecting: .line) {
            let padding = Payload.paddingBytes(key: $0, write: $0, valueBytes: valueBytes)
            return
                "set f\(began)-\($0) 0 0 \(valueBytes)\r\n\(Payload.value(key: $0, write: $0, paddingBytes: padding))\r\n"
        } isGood: { _, answer, _ in
            answer.line == "STORED"
        }
        if failed > 0 { fail(.setUp, "\(failed) of \(count) writes of a flood have failed") }
    }

    /// Fails unless every shard soon has the reservations of its node's cluster log, or none if a member has a disk tier. A
    /// primary follows its replicas' evictions, so a single store with another list would break the promise for all.
    func checkReservations() {
        func differing() -> Process? {
            let isSuspended = runningMembers.contains { $0.shards.disk != nil }
            return runningMembers.first { process in
                let expected = isSuspended ? Reservations() : process.control.clusterSettings.reservations
                var isEqual = true
                process.shards.withEach { isEqual = isEqual && $0.store.reservations.reservations == expected }
                return !isEqual && isServing(process)
            }
        }
        guard !run(atMostMilliseconds: Self.reservationDelayMax, until: { differing() == nil }),
            let process = differing()
        else { return }
        fail(
            "WRONG RESERVATIONS: the store of \(process.node.name) has '\(process.shards.reservations.reservations.text)'"
        )
    }
}

extension Scenario.Step {
    /// Pairs of a name and a percentage.
    static func reserve(parsing words: inout Words) throws(ScheduleError) -> Scenario.Step {
        var list: [Reservation] = []
        while let name = words.nextIfAny() {
            guard let keys = Reservation.Keys(name: String(name)) else {
                throw ScheduleError("'\(name)' is no reservation")
            }
            list.append(Reservation(keys, permille: 10 * Int(try words.number("a percentage", in: 1...100))))
        }
        guard let valid = try? Reservations(list) else { throw ScheduleError("\(list.map(\.text)) is no valid list") }
        return .reserve(valid)
    }
}
