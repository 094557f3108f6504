import CacheNode
import ClusterControl
import ClusterCore
import PeerProtocol

/// A fault of a machine that goes on running.
package enum Sickness: String, CaseIterable, Sendable {
    /// Full-size packets to and from it are lost, and their connections stall.
    case largePackets
    /// It runs for 50 ms of every 450.
    case stutter
    /// One in twenty packets to it is lost.
    case packetLoss
    /// Its network port is down for about a second, again and again.
    case flappingPort
    /// Every packet to and from it takes 150 ms. That looks like a distant zone, and is no reason for a quarantine.
    case constantDelay

    /// The cluster finds these, and quarantines the node.
    static let quarantined: [Sickness] = [.largePackets, .stutter, .packetLoss]
}

/// The machines that are sick until the next `heal`.
struct SickMachines {
    private static let packetBytesMax = 1450
    private static let lossOneIn = 20
    /// The next packet of the connection reveals a loss, or else the retransmission timer does.
    private static let repairNanoseconds: ClosedRange<UInt64> = 5_000_000...200_000_000
    private static let delayNanoseconds: UInt64 = 150_000_000

    /// The voters need four outages, and may have missed the first. The next one shows that they are over.
    private static let flapCountMin = 6

    /// These are looked up only.
    private var lossTimes: [Int: UInt64] = [:]
    private var portDownTimes: [Int: [UInt64]] = [:]
    private var present: [Int: Sickness] = [:]
    private var unplugged: Set<Int> = []
    /// When a machine's last reason for a quarantine ended.
    private var healedAt: [Int: UInt64] = [:]
    /// A recurring sickness ends when this count of `heal` changes.
    private(set) var healCount = 0

    var isEmpty: Bool { present.isEmpty }

    subscript(index: Int) -> Sickness? { present.isEmpty ? nil : present[index] }

    mutating func add(_ index: Int, _ sickness: Sickness) {
        present[index] = sickness
        if sickness != .constantDelay { healedAt[index] = .max }
    }

    mutating func heal(at time: UInt64) {
        (present, unplugged, healCount) = ([:], [], healCount + 1)
        healedAt = healedAt.mapValues { min($0, time) }
    }

    /// Whether a machine has given a reason for a quarantine since then.
    func wasSick(_ index: Int, since start: UInt64) -> Bool { healedAt[index].map { $0 >= start } ?? false }

    mutating func setPort(of index: Int, isUp: Bool, at time: UInt64) {
        if isUp { unplugged.remove(index) } else { unplugged.insert(index) }
        if !isUp { portDownTimes[index] = portDownTimes[index, default: []].suffix(Self.flapCountMin - 1) + [time] }
    }

    /// Whether a machine's port has gone down so often that the voters must have noticed, however short the outages were.
    func hasFlappedEnough(_ index: Int, since start: UInt64) -> Bool {
        portDownTimes[index, default: []].count { $0 >= start } >= Self.flapCountMin
    }

    var hasPortDown: Bool { !unplugged.isEmpty }

    func isPortDown(between source: Int, _ target: Int) -> Bool {
        hasPortDown && source != target && (unplugged.contains(source) || unplugged.contains(target))
    }

    /// The time that every packet takes beyond the usual, in nanoseconds.
    func latency(_ source: Int, _ target: Int) -> UInt64 {
        source != target && (self[source] == .constantDelay || self[target] == .constantDelay)
            ? Self.delayNanoseconds : 0
    }

    func loses(bytes: Int = .max, _ source: Int, _ target: Int) -> Bool {
        bytes > Self.packetBytesMax && source != target
            && (self[source] == .largePackets || self[target] == .largePackets)
    }

    mutating func noteLoss(_ source: Int, _ target: Int, at time: UInt64) {
        (lossTimes[source], lossTimes[target]) = (time, time)
    }

    /// A wrong MTU has no effect until a full-size packet is sent.
    func hasLostPacket(_ index: Int, since start: UInt64) -> Bool { lossTimes[index].map { $0 >= start } ?? false }

    /// In nanoseconds; 0 unless the segment is lost at first.
    func delay(to target: Int, using random: inout Xoshiro256) -> UInt64 {
        guard self[target] == .packetLoss, Int.random(in: 0..<Self.lossOneIn, using: &random) == 0 else { return 0 }
        return UInt64.random(in: Self.repairNanoseconds, using: &random)
    }
}

extension World {
    func sicken(_ index: Int, _ sickness: Sickness) {
        log("\(nodes[index].name) is sick: \(sickness)")
        for suspect in suspects(ofFaultAt: [index]) { hurt(suspect) }
        faults.noteFault(of: .machine(index))
        network.sick.add(index, sickness)
        if sickness == .stutter { stutter(index) }
        if sickness == .flappingPort { flap(index) }
    }

    /// Runs `body` after so many milliseconds, unless the machines have been healed by then.
    private func whileSick(after milliseconds: UInt64, _ body: @escaping () -> Void) {
        let count = network.sick.healCount
        after(milliseconds * 1_000_000) { [unowned self] in if network.sick.healCount == count { body() } }
    }

    private func stutter(_ index: Int) {
        // A pause by another step lasts until that step's `resume`.
        if let process = nodes[index].process, !process.isPaused {
            pause(index)
            let began = time
            after(400_000_000) { [unowned self] in if process.isPaused, process.pausedAt == began { resume(process) } }
        }
        whileSick(after: 450) { [unowned self] in stutter(index) }
    }

    private func flap(_ index: Int) {
        log("the port of \(nodes[index].name) is down")
        network.sick.setPort(of: index, isUp: false, at: time)
        // As in a partition, both sides may go on serving.
        for other in isSafe ? [index] : members.map(\.index) { hurt(other) }
        whileSick(after: UInt64.random(in: 300...1500, using: &random)) { [unowned self] in
            log("the port of \(nodes[index].name) is up")
            network.sick.setPort(of: index, isUp: true, at: time)
            release()
            whileSick(after: UInt64.random(in: 500...3000, using: &random)) { [unowned self] in flap(index) }
        }
    }

    private var healthyMembers: [Process] { runningMembers.filter { network.sick[$0.node.index] == nil } }

    /// Fails unless the healthy members soon see exactly these nodes in quarantine, and none of them leading the log.
    func awaitQuarantine(of indices: [Int], within limit: UInt64) {
        let (ids, names) = (indices.map { nodes[$0].id }, indices.map { nodes[$0].name })
        let isReached = run(atMostMilliseconds: limit) {
            healthyMembers.allSatisfy { process in
                Set(process.control.quarantinedNodes) == Set(ids)
                    && !names.contains(process.control.snapshot(now: now(process)).logLeader ?? "")
            }
        }
        if !isReached {
            fail(
                .quality(.quarantine),
                "WRONG QUARANTINE after \(limit) ms: expected \(names), and another leader of the log"
            )
        }
    }

    /// Fails unless the node soon exits, or the refusal says how to remove it.
    func drainSick(_ index: Int, asked: Int) {
        let name = nodes[index].name
        guard let process = nodes[asked].process else {
            return fail(.liveness, "STUCK DRAIN: \(nodes[asked].name) does not run")
        }
        faults.noteChange(of: .node(index))
        let id = tell(process) { $0.order(.drainByForce, node: name, &$1) }
        finishTurn(process, process.threads[0])
        var outcome: OrderOutcome?
        let isOver = run(atMostMilliseconds: 6000) {
            outcome = outcome ?? process.control.takeOrderResults().first { $0.id == id }?.outcome
            if case .refused(let refusal)? = outcome { return refusal.description.contains("henge forget \(name)") }
            return nodes[index].process?.isAlive != true
        }
        if !isOver {
            fail(.liveness, "STUCK DRAIN: \(name) still runs, and the answer was \(outcome.map { "\($0)" } ?? "none")")
        }
    }

    /// Runs for so long. No request at a healthy host may take more than `limit` milliseconds, and no slice be unserved for longer.
    func expectLatency(milliseconds: UInt64, limit: UInt64) {
        beginTimes()
        run(milliseconds: milliseconds)
        checkTimes(limit)
        checkReadTimes(limit)
    }

    /// A member has applied a quarantine. Only the leader does so at once; others may replay it long after its cause.
    func checkQuarantine(of name: String, _ evidence: SickEvidence, at process: Process) {
        guard process.control.cluster.isLogLeader, let index = nodes.firstIndex(where: { $0.name == name }) else {
            return
        }
        // The voters count flaps for a minute, and all other evidence for 10 s.
        let start = time - min(time, evidence.cause == .flapping ? 70_000_000_000 : 10_000_000_000)
        let isJudged = applies(.quarantine, since: time - min(time, 2_000_000_000))
        // It counts as a failure, also if only its disk is sick.
        hurt(index)
        let hasFlapped = evidence.cause == .flapping && watch.outages.hasFlapped(index, at: time)
        if isJudged, !network.sick.wasSick(index, since: start), !hasSickDisk(index, evidence.cause), !hasFlapped {
            fail(.quality(.quarantine), "WRONG QUARANTINE: \(name) is not sick, but \(evidence)")
        } else if options.replicas == 0, process.control.replicas == 0 {
            fail(.quality(.quarantine), "WRONG QUARANTINE: \(name) has no replicas")
        } else if process.control.quarantinedNodes.count > 1 {
            checkSeveralQuarantines(at: process)
        }
    }

    private func checkSeveralQuarantines(at leader: Process) {
        let (quarantined, topology) = (leader.control.quarantinedNodes, leader.control.topology)
        let healthy = topology.peers.filter { !quarantined.contains($0.nodeGeneration.node) }
        // A healthy replica may have been dropped as late since the leader's decision, so an owner is as good.
        let lacking = (0..<Slice.count).count { slice in
            let owners = topology.desired[(slice * topology.ownerCount)...].prefix(topology.ownerCount)
            return !healthy.contains {
                owners.contains($0.number) || leader.control.cluster.isInSync($0.nodeGeneration, in: slice)
            }
        }
        if lacking > 0 {
            fail(.quality(.quarantine), "WRONG QUARANTINE: \(lacking) slices have only quarantined nodes")
        }
        if !leader.control.cluster.isQuorum({ !quarantined.contains($0) }) {
            fail(.quality(.quarantine), "WRONG QUARANTINE: the other voters are no quorum")
        }
    }
}
