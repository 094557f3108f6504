/// Says when a quality check applies, by the simulator's own record of the faults.
///
/// From 3 s before, no more failures than the cluster has replicas may have overlapped, the wall clocks must have agreed or
/// been left alone, and the harness must have run no burst. Otherwise only safety and liveness are judged.
struct QualityRule {
    /// What counts as one failure.
    enum Subject: Hashable {
        /// Its process, its network port or its disks.
        case machine(Int)
        case link(Int, Int)
        case gateways
    }

    private static let leadNanoseconds: UInt64 = 3_000_000_000
    private static let clockSpreadMillisecondsMax: UInt64 = 250
    /// The cluster time may be corrected for so long after a start or a step of a clock.
    private static let correctionNanoseconds: UInt64 = 15_000_000_000

    /// When each was last seen failing, and when each machine was last absent by plan. Only counted.
    private var failedAt: [Subject: UInt64] = [:]
    private var absentAt: [Subject: UInt64] = [:]
    /// When the network as a whole or a burst last suspended the checks, and when the clocks did.
    private var suspendedAt: UInt64 = 0
    private var disagreedAt: UInt64 = 0
    private var startOrStepAt: UInt64 = 0
    private var clockFaultAt: UInt64?

    mutating func noteFailure(of subject: Subject, at time: UInt64) { failedAt[subject] = time }

    mutating func noteAbsence(of machine: Int, at time: UInt64) { absentAt[.machine(machine)] = time }

    mutating func suspend(at time: UInt64) { suspendedAt = time }

    mutating func noteStart(at time: UInt64) { startOrStepAt = time }

    /// A clock has stepped, is slewed, or stands still.
    mutating func noteClockFault(at time: UInt64) { (startOrStepAt, clockFaultAt) = (time, time) }

    mutating func noteClocks(spreadMilliseconds spread: UInt64, at time: UInt64) {
        if spread > Self.clockSpreadMillisecondsMax, time < startOrStepAt + Self.correctionNanoseconds {
            disagreedAt = time
        }
    }

    func haveClocksAgreed(since start: UInt64) -> Bool { disagreedAt + Self.leadNanoseconds <= start }

    /// Whether the cluster time may have been wrong since then, because of a fault.
    func hasClockFault(since start: UInt64) -> Bool {
        clockFaultAt.map { $0 + Self.correctionNanoseconds >= start } ?? false
    }

    /// Whether a check of what has happened since `start` applies.
    func applies(since start: UInt64, replicas: Int) -> Bool {
        !isSuspended(since: start) && subjects(in: failedAt, since: start).count <= max(1, replicas)
    }

    /// The same for P6, which needs the machine's failure to be the only one. A planned stop costs a vote too.
    func isOnlyFailure(_ machine: Int, since start: UInt64) -> Bool {
        let all = subjects(in: failedAt, since: start).union(subjects(in: absentAt, since: start))
        return !isSuspended(since: start) && all.isSubset(of: [.machine(machine)])
    }

    private func isSuspended(since start: UInt64) -> Bool {
        suspendedAt + Self.leadNanoseconds > start || !haveClocksAgreed(since: start)
    }

    private func subjects(in times: [Subject: UInt64], since start: UInt64) -> Set<Subject> {
        Set(times.filter { $0.value + Self.leadNanoseconds > start }.keys)
    }
}

extension World {
    /// Whether a quality check judges what has happened since `start`. A schedule that was written by hand chooses its faults,
    /// so all its checks apply.
    func applies(_ check: QualityCheck, since start: UInt64) -> Bool {
        guard !options.isDrawn || quality.applies(since: start, replicas: monitor.replicas) else { return false }
        judged.insert(check)
        return true
    }

    /// Records the faults that last.
    func noteLastingFaults(_ record: FaultRecord) {
        for index in record.indices where nodes[index].isMember {
            switch record[index] {
            case nil: break
            case .badNetwork: quality.suspend(at: time)
            case .brokenLinks(let peers): for peer in peers { noteFailure(between: index, peer) }
            // The cluster has settled without it.
            case .down where nodes[index].process == nil && record.since(index) <= monitor.calmSince: break
            case .down where nodes[index].process == nil && !monitor.crashed.contains(index):
                quality.noteAbsence(of: index, at: time)
            case .down, .sick, .badDisk, .slowThread: noteFailure(ofMachine: index)
            }
        }
        for node in members where node.disk?.contents.isDamaged == true { noteFailure(ofMachine: node.index) }
        let gateways = gatewayMachines.compactMap(\.process)
        if network.areGatewaysCut || network.feedsResumeAt > time || gateways.contains(where: \.isPaused) {
            quality.noteFailure(of: .gateways, at: time)
        }
        let machines = (runningMembers + gateways).map(\.node)
        if machines.contains(where: \.clock.isDisturbed) { quality.noteClockFault(at: time) }
        let clocks = machines.map { $0.clock.unixMilliseconds(at: time) }
        quality.noteClocks(spreadMilliseconds: (clocks.max() ?? 0) - (clocks.min() ?? 0), at: time)
    }

    func noteFailure(ofMachine index: Int) { quality.noteFailure(of: .machine(index), at: time) }

    func noteFailure(between one: Int, _ other: Int) {
        quality.noteFailure(of: .link(min(one, other), max(one, other)), at: time)
    }
}
