// Simulates the log of up to five nodes in virtual time, with lost, duplicated, delayed and reordered messages,
// crashes, partitions, voter changes, and disks that are slow, fail or lose unsynced writes. The seed determines the
// run, and `RaftChecks` checks every step of it.

package import ClusterCore
package import Raft
import SimulationSupport

package struct RaftSimulation {
    package struct Node {
        package let id: NodeID
        /// Nil while the node is down.
        package var raft: Raft?
        package var disk: StoredLog
        var write: LogWrite?
        /// Counts starts, so that events for an earlier process are ignored.
        package var run = 0
        var appliedIndex: UInt64 = 0
        var deadline = Instant.distantFuture
        /// Added to each write, also after the other faults have ended.
        var syncDelayMilliseconds: UInt64 = 0
        let rules: RaftRules
    }

    enum Event {
        case deliver(RaftMessage, from: Int, to: Int, run: Int)
        case diskDone(Int, run: Int)
        case start(Int)
        case fault
    }

    var random: Xoshiro256
    var configuration = RaftConfiguration()
    package private(set) var nodes: [Node] = []
    var queue = EventQueue<Instant, Event>()
    package private(set) var now = Instant(nanoseconds: 1_000_000_000)
    var checks = RaftChecks()
    /// The first thing that went wrong; nil where nothing did.
    package var breach: String? { checks.breach }
    var commandCount: UInt64 = 0
    /// The partition as a bit mask: nodes reach each other only if their bits are equal. It has one extra bit, for an
    /// observer outside the nodes.
    package private(set) var side: UInt8 = 0
    var isHealed = false
    /// The minimum duration of a partition, and of the healed period after it, in milliseconds.
    package var splitMilliseconds: UInt64 = 0
    private var splitUntil = Instant(nanoseconds: 0)
    /// Whether changes of voters take their second step here, and not by `finishVoterChange`.
    package var finishesChanges = true
    /// Whether logs are compacted by snapshots.
    package var hasSnapshots = true

    // Parameters drawn from the seed.
    let lossPercent: Int
    let latePercent: Int
    let diskMicroseconds: UInt64
    /// The interval between faults.
    package var faultMilliseconds: UInt64

    /// - Parameter messageBytesMax: the size limit of a command and of a message's payload. The smallest value that
    ///   fits a command makes logs diverge most, and splits snapshots into parts.
    package init(seed: UInt64, rules: RaftRules = .all, messageBytesMax: Int = 24) {
        random = Xoshiro256(seed: seed)
        lossPercent = [0, 3, 20].randomElement(using: &random) ?? 0
        latePercent = [0, 5, 30].randomElement(using: &random) ?? 0
        diskMicroseconds = [100, 5000, 60_000].randomElement(using: &random) ?? 0
        faultMilliseconds = UInt64.random(in: 10...60, using: &random)
        configuration.messageEntriesMax = Int.random(in: 1...3, using: &random)
        configuration.messageBytesMax = messageBytesMax
        configuration.retainedEntriesMax = Int.random(in: 0...4, using: &random)
        configuration.proposalsMax = 20
        let count = Int.random(in: 3...5, using: &random)
        let ids = (0..<count).map { NodeID(high: 0, low: UInt64($0 + 1)) }
        let founders = Array(ids.prefix([1, 3, 3, count].randomElement(using: &random) ?? 1))
        let founding = LogSnapshot.founding(voters: founders, state: [])
        checks = RaftChecks(founding: founding)
        for id in ids {
            nodes.append(Node(id: id, disk: StoredLog(founders.contains(id) ? founding : .none), rules: rules))
        }
        for index in nodes.indices { start(index) }
        schedule(.fault, inMicroseconds: 300_000)
    }

    // MARK: Running

    /// Lets faults happen for some seconds, ends them, and waits until all nodes have the same log again.
    ///
    /// - Returns: the first thing that went wrong; nil where nothing did.
    package mutating func run(faultySeconds: UInt64 = 3) -> String? {
        run(until: now.advanced(byMilliseconds: faultySeconds * 1000))
        if let breach = checks.breach { return breach }
        heal()
        let end = now.advanced(byMilliseconds: 5000)
        while now < end, checks.breach == nil {
            run(until: now.advanced(byMilliseconds: 250))
            if hasConverged { return nil }
            proposeSomewhere()
        }
        return checks.breach ?? "the log does not go on after the faults: \(nodes.map(\.appliedIndex))"
    }

    /// Runs until that instant, or until the first violation.
    package mutating func run(until end: Instant) {
        while checks.breach == nil {
            var next = queue.nextTime ?? .distantFuture
            var due: Int?
            for index in nodes.indices where nodes[index].deadline < next {
                next = nodes[index].deadline
                due = index
            }
            guard next <= end else { break }
            now = max(now, next)
            if let due {
                act(due) { raft, now, effects in raft.advance(to: now, effects: &effects) }
                checks.expect(nodes[due].deadline > now, "work is left behind by node", UInt64(due))
            } else if let event = queue.next() {
                handle(event.kind)
            }
        }
        if checks.breach == nil { now = end }
    }

    private mutating func handle(_ event: Event) {
        switch event {
        case .deliver(let message, let from, let to, let run):
            guard nodes[to].run == run else { return }
            let sender = nodes[from].id
            act(to) { raft, now, effects in raft.receive(message, from: sender, now: now, effects: &effects) }
        case .diskDone(let index, let run):
            guard nodes[index].run == run, let write = nodes[index].write else { return }
            if !isHealed, chance(1) {
                tearWrite(at: index)
                act(index) { raft, now, effects in raft.storageFailed(now: now, effects: &effects) }
                return
            }
            nodes[index].write = nil
            bringToDisk(write, at: index)
            act(index) { raft, now, effects in raft.stored(now: now, effects: &effects) }
        case .start(let index): if nodes[index].raft == nil { start(index) }
        case .fault:
            if !isHealed {
                causeFault()
                schedule(.fault, inMicroseconds: faultMilliseconds * 1000)
            }
        }
    }

    private mutating func schedule(_ event: Event, inMicroseconds delay: UInt64) {
        queue.schedule(event, at: now.advanced(byNanoseconds: delay * 1000))
    }

    /// Calls a node's Raft instance, and carries out its effects.
    private mutating func act(_ index: Int, _ work: (inout Raft, Instant, inout [RaftEffect]) -> Void) {
        guard nodes[index].raft != nil else { return }
        var effects: [RaftEffect] = []
        work(&nodes[index].raft!, now, &effects)
        for effect in effects {
            switch effect {
            case .send(let message, let receiver): send(message, from: index, to: receiver)
            case .store(let write):
                precondition(nodes[index].write == nil, "two writes at once")
                checks.note(write)
                nodes[index].write = write
                let most = isHealed ? 5000 : chance(5) ? diskMicroseconds * 20 : diskMicroseconds
                schedule(
                    .diskDone(index, run: nodes[index].run),
                    inMicroseconds: UInt64.random(in: 50...most, using: &random) + nodes[index].syncDelayMilliseconds
                        * 1000
                )
            case .apply(let entry, let place):
                checks.expect(place == nodes[index].appliedIndex + 1, "a node skips to entry", place)
                nodes[index].appliedIndex = place
                if let raft = nodes[index].raft { checks.note(committed: entry, at: place, by: raft, disks: nodes) }
            case .restore(let snapshot):
                nodes[index].appliedIndex = snapshot.index
                checks.note(restored: snapshot)
            }
        }
        guard let raft = nodes[index].raft else { return }
        nodes[index].deadline = raft.nextDeadline
        if raft.isLeader { checks.note(leader: raft) }
    }

    private mutating func send(_ message: RaftMessage, from: Int, to receiver: NodeID) {
        guard let to = nodes.firstIndex(where: { $0.id == receiver }) else { return }
        if (side >> from) & 1 != (side >> to) & 1 || (!isHealed && chance(lossPercent)) { return }
        var buffer = ByteBuffer()
        message.encode(into: &buffer)
        guard let read = try? RaftMessage(decoding: buffer.bytes), read == message else {
            checks.expect(false, "not read as it was written is a message of term", message.term)
            return
        }
        for _ in 0..<(!isHealed && chance(latePercent / 3) ? 2 : 1) {
            let isLate = !isHealed && chance(latePercent)
            let delay = UInt64.random(in: 50...(isLate ? 400_000 : 2000), using: &random)
            schedule(.deliver(read, from: from, to: to, run: nodes[to].run), inMicroseconds: delay)
        }
    }

    mutating func chance(_ percent: Int) -> Bool { Int.random(in: 0..<100, using: &random) < percent }

    // MARK: Nodes and disks

    private mutating func start(_ index: Int) {
        var raft = Raft(
            id: nodes[index].id,
            configuration: configuration,
            stored: nodes[index].disk,
            now: now,
            randomSeed: random.next()
        )
        raft.rules = nodes[index].rules
        raft.updateLearners(nodes.map(\.id), now: now)
        nodes[index].appliedIndex = nodes[index].disk.snapshot.index
        nodes[index].deadline = raft.nextDeadline
        nodes[index].raft = raft
    }

    /// Makes each later write of a node take that much longer.
    mutating func delaySyncs(at index: Int, byMilliseconds delay: UInt64) { nodes[index].syncDelayMilliseconds = delay }

    private mutating func bringToDisk(_ write: LogWrite, at index: Int) {
        nodes[index].disk.apply(write)
        checks.note(ballot: nodes[index].disk.ballot, of: nodes[index].id)
    }

    /// A prefix of the write in flight may reach the disk.
    private mutating func tearWrite(at index: Int) {
        guard var torn = nodes[index].write else { return }
        nodes[index].write = nil
        let parts = Int.random(in: 0...3, using: &random)
        if parts < 3 { torn.segment = nil }
        if parts < 2 { torn.snapshot = nil }
        if parts < 1 { torn.ballot = nil }
        if let segment = torn.segment {
            let kept = segment.entries.prefix(Int.random(in: 0...segment.entries.count, using: &random))
            torn.segment?.entries = Array(kept)
        }
        bringToDisk(torn, at: index)
    }

    /// Ends a node's process or machine. Others may find its connections refused.
    mutating func crash(_ index: Int, forMicroseconds pause: UInt64) {
        guard nodes[index].raft != nil else { return }
        nodes[index].raft = nil
        nodes[index].deadline = .distantFuture
        nodes[index].run += 1
        tearWrite(at: index)
        let refused = nodes[index].id
        for other in nodes.indices where chance(30) {
            act(other) { raft, now, _ in raft.noteRefusal(of: refused, now: now) }
        }
        schedule(.start(index), inMicroseconds: pause)
    }

    // MARK: Faults and work

    private mutating func causeFault() {
        let index = Int.random(in: nodes.indices, using: &random)
        switch Int.random(in: 0..<20, using: &random) {
        case 0, 1: crash(index, forMicroseconds: UInt64.random(in: 100...400_000, using: &random))
        case 2:
            // Power is lost everywhere.
            for index in nodes.indices { crash(index, forMicroseconds: UInt64.random(in: 0...50_000, using: &random)) }
        case 3: split(UInt8.random(in: 0..<64, using: &random))
        case 4, 5: split(0)
        case 6: if let leader { crash(leader, forMicroseconds: UInt64.random(in: 100...400_000, using: &random)) }
        case 7: if let leader { split(1 << leader) }
        case 8: if let leader { handOff(leader) }
        case 9, 10, 11: changeVoters()
        case 12: if hasSnapshots { compact(index) }
        default: proposeSomewhere()
        }
    }

    private mutating func split(_ side: UInt8) {
        if now < splitUntil { return }
        self.side = side
        splitUntil = now.advanced(byMilliseconds: splitMilliseconds)
    }

    /// One of the nodes that lead.
    var leader: Int? { nodes.firstIndex { $0.raft?.isLeader == true } }

    mutating func handOff(_ leader: Int) {
        act(leader) { raft, now, effects in raft.handOff(to: nil, now: now, effects: &effects) }
    }

    private mutating func changeVoters() {
        let voters = nodes.map(\.id).shuffled(using: &random).prefix(Int.random(in: 1...3, using: &random))
        for index in nodes.indices where nodes[index].raft?.isLeader == true {
            act(index) { [finishesChanges] raft, now, effects in
                if raft.newestVoters.isJoint {
                    if finishesChanges { _ = raft.finishVoterChange(now: now, effects: &effects) }
                } else {
                    _ = raft.changeVoters(to: Array(voters), now: now, effects: &effects)
                }
            }
        }
    }

    private mutating func compact(_ index: Int) {
        let applied = nodes[index].appliedIndex
        let state = RaftChecks.state(through: applied)
        act(index) { raft, now, effects in raft.compact(through: applied, state: state, now: now, effects: &effects) }
    }

    private mutating func proposeSomewhere() {
        let count = Int.random(in: 1...3, using: &random)
        for index in nodes.indices where nodes[index].raft?.isLeader == true || chance(20) {
            for _ in 0..<count {
                commandCount += 1
                let command = (0..<4).map { UInt8(truncatingIfNeeded: commandCount >> ($0 * 8)) }
                act(index) { raft, now, effects in _ = raft.propose(command, now: now, effects: &effects) }
            }
        }
    }

    /// Has a node propose a command, if it runs.
    package mutating func propose(_ command: [UInt8], at index: Int) {
        act(index) { raft, now, effects in _ = raft.propose(command, now: now, effects: &effects) }
    }

    /// Leaves joint consensus, if that node leads and the joint configuration is committed.
    package mutating func finishVoterChange(at index: Int) {
        act(index) { raft, now, effects in _ = raft.finishVoterChange(now: now, effects: &effects) }
    }

    mutating func heal() {
        isHealed = true
        side = 0
        for index in nodes.indices {
            // A node whose disk has failed needs a restart.
            if nodes[index].raft?.hasStorageFailed == true { crash(index, forMicroseconds: 0) }
            if nodes[index].raft == nil { start(index) }
        }
    }

    /// Whether there is a leader, and all nodes have applied what it has committed in its term.
    var hasConverged: Bool {
        guard let leader, let raft = nodes[leader].raft, raft.commitIndex == raft.last.index else { return false }
        return raft.commitIndex == checks.committedCount && nodes.allSatisfy { $0.appliedIndex == raft.commitIndex }
    }
}
