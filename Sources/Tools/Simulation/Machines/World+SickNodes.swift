import ClusterControl
import ClusterCore

/// A fault of a machine that goes on running.
package enum Sickness: String, CaseIterable, Sendable {
    /// Full-size packets to and from it are lost, and their connections stall.
    case largePackets
    /// It runs for 50 ms of every 450.
    case stutter
    /// One in twenty packets to it is lost.
    case packetLoss
}

/// The machines that are sick until the next `heal`.
struct SickMachines {
    private static let packetBytesMax = 1450
    private static let lossOneIn = 20
    /// The next packet of the connection reveals a loss, or else the retransmission timer does.
    private static let repairNanoseconds: ClosedRange<UInt64> = 5_000_000...200_000_000

    /// Both are looked up only.
    private var present: [Int: Sickness] = [:]
    private(set) var everSick: Set<Int> = []

    var isEmpty: Bool { present.isEmpty }

    subscript(index: Int) -> Sickness? { present.isEmpty ? nil : present[index] }

    mutating func add(_ index: Int, _ sickness: Sickness) {
        present[index] = sickness
        everSick.insert(index)
    }

    mutating func heal() { present = [:] }

    func loses(bytes: Int = .max, _ source: Int, _ target: Int) -> Bool {
        bytes > Self.packetBytesMax && source != target
            && (self[source] == .largePackets || self[target] == .largePackets)
    }

    /// In nanoseconds; 0 unless the segment is lost at first.
    func delay(to target: Int, using random: inout Xoshiro256) -> UInt64 {
        guard self[target] == .packetLoss, Int.random(in: 0..<Self.lossOneIn, using: &random) == 0 else { return 0 }
        return UInt64.random(in: Self.repairNanoseconds, using: &random)
    }
}

extension World {
    func sicken(_ index: Int, _ sickness: Sickness) {
        log("\(nodes[index].name) is sick: \(sickness)")
        hurt(index)
        network.sick.add(index, sickness)
        if sickness == .stutter { stutter(index) }
    }

    private func stutter(_ index: Int) {
        guard network.sick[index] == .stutter else { return }
        pause(index)
        schedule(.application({ [unowned self] in resume(index) }), after: 400_000_000)
        schedule(.application({ [unowned self] in stutter(index) }), after: 450_000_000)
    }

    private var healthyMembers: [Process] { runningMembers.filter { network.sick[$0.node.index] == nil } }

    /// Fails unless the healthy members soon see exactly these nodes in quarantine, and none of them leading the log.
    func awaitQuarantine(of indices: [Int], within limit: UInt64) {
        let (ids, names) = (indices.map { nodes[$0].id }, indices.map { nodes[$0].name })
        let isReached = run(atMostMilliseconds: limit) {
            healthyMembers.allSatisfy { process in
                (process.control.quarantinedNode.map { [$0] } ?? []) == ids
                    && !names.contains(process.control.snapshot(now: now(process)).logLeader ?? "")
            }
        }
        if !isReached { fail("WRONG QUARANTINE after \(limit) ms: expected \(names), and another leader of the log") }
    }

    /// Runs for so long. No request at a healthy host may take more than `limit` milliseconds, and no slice be unserved for longer.
    func expectLatency(milliseconds: UInt64, limit: UInt64) {
        beginTimes()
        run(milliseconds: milliseconds)
        checkTimes(limit)
        checkReadTimes(limit)
    }

    /// A member has applied a quarantine.
    func checkQuarantine(of name: String, _ evidence: SickEvidence, at process: Process) {
        guard let index = nodes.firstIndex(where: { $0.name == name }) else { return }
        if !network.sick.everSick.contains(index), !hasSickDisk(index, evidence.cause) {
            fail("WRONG QUARANTINE: \(name) is not sick, but \(evidence)")
        } else if options.replicas == 0, process.control.replicas == 0 {
            fail("WRONG QUARANTINE: \(name) has no replicas")
        }
    }
}
