import ClusterCore
package import Membership
import SimulationSupport

// Runs a seed's fault plan on a network of members. Then all faults are healed, and the members must converge.
//
// The initial members come first in the node list. After them come ten nodes that a plan can have join, one process for
// a clone, which has another node's id, and two nodes of another cluster.

package struct GossipCampaign {
    /// The invariants. Raw values are the names under which violations are reported.
    package enum Invariant: String, CaseIterable, Sendable {
        /// A running node's record of a member never regresses, and is never older than one that it has received.
        case knowledgeFell = "A1"
        /// Only the owner of a record raises its incarnation and sequence.
        case ownerOutrun = "A2"
        /// After a tombstone only a higher generation comes back.
        case tombstoneUndone = "A4"
        /// Malformed datagrams, those of another cluster and duplicates change nothing.
        case strangerHeard = "A5"
        /// No datagram is larger than the limit; what a node keeps is bounded by the number of members.
        case outOfBounds = "A13"
        /// No node knows another cluster's; one list of seeds makes one cluster.
        case clustersMixed = "A14"
        /// The same seed gives the same run.
        case anotherCourse = "A15"
        /// Every node passes `Membership.verify`.
        case inconsistent = "A16"
        /// After the faults all nodes converge within a minute.
        case noAgreement = "E1"
        /// Every node sees exactly the running nodes as up, and no node stops by itself without cause.
        case wrongView = "E2"
        /// A node whose leave reached another member is in no member list.
        case ghost = "E5"
        /// A split heals by itself.
        case splitStayed = "E7"
    }

    /// Coverage goals: situations that a range of seeds must reach to be meaningful.
    package enum Sometimes: String, CaseIterable, Sendable {
        case refutation = "refutation wins"
        case confirmation = "suspicion confirmed by three"
        case pull = "pull by hash"
        case stall = "stall recovered"
        case joinDuringCrash = "join during a crash"
        case collision = "generation collision"
        case groupsMeet = "two groups of one seed list meet"
        case split = "split healed"
        case leaveHeard = "leave heard"
        case returned = "return above a tombstone"
        case foreign = "foreign cluster refused"
        case malformed = "malformed datagram dropped"
        case replayed = "old datagram changed nothing"
    }

    /// Where a starting node gets its generation.
    package enum Generations: Hashable, Sendable {
        /// One above the previous highest, as stored on disk.
        case stored
        /// The same again, as if it had not reached the disk.
        case lost
        /// From a clock that is up to half a minute off, by a different amount at each start.
        case wallClock
    }

    package struct Breach: Sendable {
        package let invariant: Invariant
        package let text: String
    }

    package struct Outcome: Sendable {
        package internal(set) var breaches: [Breach] = []
        package internal(set) var trace: UInt64 = 0
        /// From the last fault to agreement, in milliseconds; nil where it did not come.
        package internal(set) var agreedAfter: Double?
        package internal(set) var virtualMilliseconds: UInt64 = 0
        package internal(set) var calls: UInt64 = 0
        package internal(set) var lines: [String] = []
        package internal(set) var reached: Set<Sometimes> = []
        /// The kinds of faults that were applicable.
        package internal(set) var faults: Set<GossipFault.Kind> = []

        package mutating func add(_ invariant: Invariant, _ text: String) {
            breaches.append(Breach(invariant: invariant, text: text))
        }
    }

    /// How many nodes may join beside those that are there from the start.
    package static let joinersMax = 10

    /// A step that a fault schedules for later.
    enum FollowUp {
        case crash(Int)
        case start(Int)
        case endLinkFault(Int)
        case cutOff(Int, milliseconds: UInt64)
        case endSlow(Int)
        case leave(Int, isForGood: Bool)
        case endLeave(Int)
        case endTwin
        case endForeign
    }

    /// The nodes that learned of a leave, by index and start count.
    struct Farewell {
        var witnesses: [(index: Int, startCount: Int)]
        var abandonedBefore: UInt64
        var isHeard = false
    }

    let seed: UInt64
    let count: Int
    let generations: Generations
    private let isLogging: Bool
    private let only: Set<Int>?
    let plan: GossipPlan
    var simulator: GossipSimulator
    var outcome = Outcome()
    private var followUps = EventQueue<Instant, FollowUp>()

    /// For each node and member, by number: the highest record that the node has shown since it started.
    var known: [[MemberRecord?]]
    /// For each node: the highest generation that a process of its id had.
    var highest: [UInt64]
    /// Nodes that run from a restored disk, which they will detect through gossip.
    var restored: Set<Int> = []
    /// Nodes that were cloned. One of the two processes stops.
    var twinned: Set<Int> = []
    var twinOf: Int?
    var goneForGood: Set<Int> = []
    var leaving: [Int: Farewell] = [:]
    var farewells: [Int: Farewell] = [:]
    /// Faults of the network that split it, and when the last one ended.
    var splits: Set<Int> = []
    var lastSplit: Instant?
    var joinedBefore = 0

    /// - Parameters:
    ///   - count: how many members there are from the start.
    ///   - steps: how many faults there are before all is healed.
    ///   - configuration: of all members.
    ///   - only: the numbers of the plan's steps that are done; all where nil. The others keep their time.
    package init(
        seed: UInt64,
        count: Int,
        steps: Int = 40,
        configuration: MembershipConfiguration = .init(),
        generations: Generations = .stored,
        only: Set<Int>? = nil,
        isLogging: Bool = false
    ) {
        self.seed = seed
        self.count = count
        self.isLogging = isLogging
        self.generations = generations
        self.only = only
        plan = GossipPlan(seed: seed, count: count, steps: steps)
        simulator = GossipSimulator.cluster(
            count,
            seedCount: min(count, 3),
            seed: seed,
            configuration: configuration
        )
        for _ in 0...Self.joinersMax {
            _ = simulator.add(seeds: Self.seeds(count), configuration: configuration)
        }
        var foreign = configuration
        foreign.clusterName = "other"
        _ = simulator.add(seeds: [], configuration: foreign)
        _ = simulator.add(seeds: Self.seeds(count), configuration: foreign)
        let slots = simulator.nodes.count
        known = Array(repeating: Array(repeating: nil, count: slots), count: slots)
        // The initial nodes start with the run.
        highest = simulator.nodes.map(\.record.generation)
        for index in 0..<count { highest[index] += 1 }
        simulator.capturesMax = 256
        simulator.isLookingAtDeliveries = true
    }

    package var nodesAtStart: Int { count }

    /// The nodes that may be members: the initial ones and those that join.
    var members: Range<Int> { 0..<(count + Self.joinersMax) }
    var twin: Int { count + Self.joinersMax }
    /// Forms a cluster of its own.
    var foreignFounder: Int { twin + 1 }
    /// Looks for a cluster where this one's seeds are.
    var foreignSeeker: Int { twin + 2 }

    static func seeds(_ count: Int) -> [HostAndPort] { (0..<min(count, 3)).map { GossipSimulator.seed($0) } }

    package consuming func run() -> Outcome {
        let start = simulator.now
        form()
        for (number, step) in plan.steps.enumerated().dropFirst(plan.openingCount) {
            perform(step.fault, number)
            go(milliseconds: step.waitMilliseconds)
            look()
        }
        heal()
        settle()
        judge()
        outcome.trace = simulator.trace
        outcome.calls = simulator.callCount
        outcome.virtualMilliseconds = simulator.now.milliseconds(since: start)
        return outcome
    }

    // MARK: Running

    private mutating func form() {
        for (number, step) in plan.steps.enumerated().prefix(plan.openingCount) { perform(step.fault, number) }
        let start = simulator.now
        // The longest fault before the bootstrap, plus a minute.
        while simulator.now.milliseconds(since: start) < 80_000 {
            // Groups that formed apart meet soon.
            for _ in 0..<20 {
                go(milliseconds: 10)
                lookAtFormation()
            }
            look()
            if followUps.isEmpty, simulator.agrees(up: count) { break }
        }
        if !simulator.agrees(up: count) { breach(.noAgreement, "no cluster of \(count) has formed") }
    }

    private mutating func perform(_ fault: GossipFault, _ number: Int) {
        guard only?.contains(number) ?? true else { return }
        log("fault \(number): \(fault)")
        if begin(fault, number) { outcome.faults.insert(fault.kind) } else { log("  nothing to work on") }
    }

    /// Advances time, and runs the events that become due.
    mutating func go(milliseconds: UInt64) {
        let end = simulator.now.advanced(byMilliseconds: milliseconds)
        while let time = followUps.nextTime, time <= end, let followUp = followUps.next() {
            simulator.run(until: time)
            perform(followUp.kind)
        }
        simulator.run(until: end)
    }

    mutating func schedule(_ followUp: FollowUp, afterMilliseconds delay: UInt64) {
        followUps.schedule(followUp, at: simulator.now.advanced(byMilliseconds: delay))
    }

    private mutating func heal() {
        log("all is healed")
        followUps = EventQueue()
        simulator.endLinkFaults()
        if !splits.isEmpty { lastSplit = simulator.now }
        splits = []
        endTwin()
        endForeign()
        for index in members {
            simulator.edit(index) {
                $0.microsecondsEach = 0
                $0.inboxMax = 1000
            }
            if leaving[index] != nil { endLeave(index) }
            simulator.resume(index)
        }
        look()
        for index in members where !goneForGood.contains(index) {
            let node = simulator.nodes[index]
            guard let membership = node.membership else {
                // A joiner that a mass restart has ended comes back as well.
                if index < count || node.startCount > 0 { start(index) }
                continue
            }
            // The operator corrects a wrong seed list, and ensures that each id has only one node.
            let isAstray = membership.phase != .joined && node.seeds != Self.seeds(count)
            if isAstray || membership.ownRecord.generation < highest[index] && !restored.contains(index) {
                crash(index)
                start(index)
            }
        }
    }

    /// A minute at most until all agree.
    private mutating func settle() {
        let start = simulator.now
        while simulator.now.milliseconds(since: start) < 60_000 {
            let wanted = members.count { simulator.nodes[$0].isRunning }
            let gone = goneForGood.sorted()
            let isSettled = simulator.run(limitMilliseconds: 500) { simulator in
                // Once all nodes agree, one node's view of the departed members stands for all.
                guard simulator.agrees(up: wanted), let one = simulator.nodes.firstIndex(where: \.isRunning) else {
                    return false
                }
                return gone.allSatisfy { simulator.view(of: $0, by: one)?.isLiving != true }
            }
            if isSettled != nil {
                outcome.agreedAfter = Double(simulator.now.nanoseconds(since: start)) / 1e6
                break
            }
            look()
        }
        look()
    }

    // MARK: Reports

    mutating func breach(_ invariant: Invariant, _ text: String) {
        log("BREACH \(invariant.rawValue): \(text)")
        guard outcome.breaches.count < 20 else { return }
        outcome.add(invariant, text)
    }

    mutating func log(_ text: @autoclosure () -> String) {
        guard isLogging else { return }
        outcome.lines.append("\(simulator.now.nanoseconds / 1_000_000) ms: \(text())")
    }
}
