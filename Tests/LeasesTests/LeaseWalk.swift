import ClusterCore
import Leases
import Raft
import RaftSimulation
import SliceTable

/// Simulates one generation and its lease, under faults and voter changes, until it is fenced. Checks that it never
/// serves after the leader considers its lease expired.
struct LeaseWalk {
    /// A rule to switch off.
    enum Lack: CaseIterable {
        /// A voter that restarts counts as having answered at the time of its start.
        case restartAsAnswer
        /// A voter answers no generation whose fencing entry is in its log, committed or not.
        case uncommittedEnds
        /// The leader's wait starts at the voters' last responses.
        case lastAnswers
        /// Both lists of voters stay in force until no lease depends on the old list alone.
        case bothLists
    }

    private static let nodeGeneration = NodeGeneration(node: NodeID(high: 1, low: 1), generation: 1)

    private let lack: Lack?
    private var configuration = LeaseConfiguration()
    private var log: RaftSimulation
    private var random: Xoshiro256
    private let command: [UInt8]

    private var lease: ServingLease
    private var applied: (index: UInt64, voters: VoterLists) = (0, VoterLists([]))
    private var lastPing: UInt64 = 0
    /// How soon the generation learns what is committed: the log may reach it later than the voters' answers.
    private let applyPercent: Int
    /// Each node's voter state, the process run that it belongs to, and the last entry that it has seen.
    private var voters: [(run: Int, last: UInt64, term: UInt64, leaseVoter: LeaseVoter)]
    /// Each leader's watch, and the run and term that it belongs to.
    private var watches: [(run: Int, term: UInt64, watch: EndWatch)]
    private var isOver = false
    private(set) var leaseCount = 0

    init(seed: UInt64, lack: Lack? = nil) {
        self.lack = lack
        random = Xoshiro256(seed: seed &+ 1000)
        configuration.leaseMilliseconds = 500
        // All nodes share one clock here, so an allowance for drift would only hide a missing rule.
        configuration.driftPermille = 0
        log = RaftSimulation(seed: seed, messageBytesMax: 40)
        applyPercent = [0, 1, 20].randomElement(using: &random) ?? 0
        log.hasSnapshots = false
        log.splitMilliseconds = seed % 2 == 0 ? 0 : 1000
        log.finishesChanges = false
        lease = ServingLease(configuration)
        voters = log.nodes.map { _ in (-1, 0, 0, LeaseVoter(started: Instant(nanoseconds: 0))) }
        watches = log.nodes.map { [configuration] _ in (-1, 0, EndWatch(configuration)) }
        var buffer = ByteBuffer()
        TableEntry.end(Self.nodeGeneration, isOver: false, reassignments: []).encode(into: &buffer)
        command = buffer.array()
    }

    private mutating func chance(_ percent: Int) -> Bool { Int.random(in: 0..<100, using: &random) < percent }

    /// Whether two nodes can reach each other. The index after the last node stands for the generation.
    private func isConnected(_ first: Int, _ second: Int) -> Bool {
        (log.side >> first) & 1 == (log.side >> second) & 1
    }

    /// - Returns: a description of the violation, or nil if there was none.
    mutating func run() -> String? {
        let endsAfter = log.now.advanced(byMilliseconds: UInt64.random(in: 300...3000, using: &random))
        let stop = log.now.advanced(byMilliseconds: 4000)
        while log.now < stop {
            log.run(until: log.now.advanced(byMilliseconds: UInt64.random(in: 1...12, using: &random)))
            if let breach = log.breach { return breach }
            if chance(30) { lastPing = lease.ping(now: log.now) }
            for index in log.nodes.indices {
                guard let raft = log.nodes[index].raft else { continue }
                answerPing(index, raft)
                if raft.newestVoters.isJoint, let committed = raft.jointCommitted {
                    let end = voters[index].leaseVoter
                        .changeEnd(raft.newestVoters, of: raft.id, committed: committed, configuration)
                    if lack == .bothLists || end <= log.now { log.finishVoterChange(at: index) }
                }
                if raft.isLeader {
                    if log.now >= endsAfter, endIndex(raft.entries(after: 1)) == nil { log.propose(command, at: index) }
                    watch(index, raft)
                }
            }
            if let until = lease.validUntil(applied.voters), until > log.now {
                leaseCount += 1
                if isOver { return "a life that is over serves" }
            }
        }
        return nil
    }

    private func endIndex(_ segment: LogSegment?) -> UInt64? {
        guard let segment, let offset = segment.entries.firstIndex(where: { $0.content == .command(command) })
        else { return nil }
        return segment.previousIndex + UInt64(offset) + 1
    }

    /// A voter reads its log and answers a ping, from which the generation learns what is committed.
    private mutating func answerPing(_ index: Int, _ raft: Raft) {
        let run = log.nodes[index].run
        if voters[index].run != run {
            let started = lack == .restartAsAnswer ? Instant(nanoseconds: 0) : log.now
            voters[index] = (run, 0, 0, LeaseVoter(started: started))
        }
        var last = raft.last
        if lack == .uncommittedEnds { last = (raft.commitIndex, 0) }
        if (voters[index].last, voters[index].term) != last, var segment = raft.entries(after: 1) {
            segment.entries.removeLast(Int(raft.last.index - max(last.index, 1)))
            voters[index].leaseVoter.note(segment)
            voters[index].last = last.index
            voters[index].term = last.term
        }
        guard isConnected(index, log.nodes.count), chance(40) else { return }
        let named = raft.newestVoters
        if voters[index].leaseVoter.answer(Self.nodeGeneration, SliceTable(sliceCount: 1), naming: named, now: log.now)
        {
            let number = lastPing - min(lastPing, UInt64.random(in: 0...2, using: &random))
            lease.receive(number, from: log.nodes[index].id, naming: named)
        }
        if raft.commitIndex > applied.index, applied.index == 0 || chance(applyPercent) {
            applied = (raft.commitIndex, raft.committedVoters)
        }
    }

    /// Each voter that has stored the fencing entry reports to a leader when it last answered the generation.
    private mutating func watch(_ index: Int, _ raft: Raft) {
        if watches[index].run != log.nodes[index].run || watches[index].term != raft.term {
            watches[index] = (log.nodes[index].run, raft.term, EndWatch(configuration))
        }
        guard let end = endIndex(raft.entries(after: 1)) else { return }
        for other in log.nodes.indices where isConnected(index, other) && chance(50) {
            let node = log.nodes[other]
            guard node.raft?.term == raft.term, (raft.storedIndex(of: node.id) ?? 0) >= end else { continue }
            var silence = voters[other].leaseVoter.silenceMilliseconds(of: Self.nodeGeneration, now: log.now)
            if lack == .lastAnswers { silence = 1_000_000 }
            watches[index].watch.note(Self.nodeGeneration, silenceMilliseconds: silence, at: node.id, now: log.now)
        }
        if raft.commitIndex >= end { watches[index].watch.noteCommitted(Self.nodeGeneration, now: log.now) }
        if let over = watches[index].watch.isOver(Self.nodeGeneration, raft.newestVoters), over <= log.now {
            isOver = true
        }
    }
}
