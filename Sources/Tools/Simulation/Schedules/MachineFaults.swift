import ClusterCore
import Membership

/// Draws the faults of directories, disks, clocks, programs and settings for a random schedule.
///
/// The draws stay out of the documented limit, in which blank or outdated nodes are cut off from all current members: a
/// directory is only replaced in a settled cluster on a working network, and the cluster settles again afterwards.
struct MachineFaults {
    private typealias Steps = [Scenario.Step]

    private var random: Xoshiro256
    /// The numbers of the cluster's machines, and how many machines there are with the removed clones.
    private(set) var members: [Int]
    private var machineCount: Int
    /// Members and blank nodes may have different seed lists, and are then unrelated.
    private var hasChangedSeeds = false
    /// Members that run the old program.
    private var outdated: Set<Int>
    private var mayRollBack: Bool
    private var isFinalized: Bool
    /// Dead members that nobody has forgotten make a lost log need `henge form`.
    private var hasRetired = false
    private let startsOld: Bool
    private let hasOneSeed: Bool

    /// `isPlain`: the cluster starts with the usual seeds and the newest program.
    init(seed: UInt64, nodes: Int, isPlain: Bool) {
        random = Xoshiro256(seed: seed ^ 0x6d61_6368_696e_6573)
        members = Array(0..<nodes)
        machineCount = nodes
        startsOld = !isPlain && Int.random(in: 0..<5, using: &random) == 0
        hasOneSeed = !isPlain && Int.random(in: 0..<5, using: &random) == 0
        outdated = startsOld ? Set(0..<nodes) : []
        mayRollBack = startsOld
        isFinalized = !startsOld
    }

    func apply(to scenario: inout Scenario) {
        if startsOld { scenario.program = .oldest }
        if hasOneSeed { scenario.seedCount = 1 }
    }

    /// A machine has joined; it runs the oldest program of the members.
    mutating func noteAddedNode() {
        if !outdated.isEmpty { outdated.insert(machineCount) }
        members.append(machineCount)
        machineCount += 1
    }

    /// The steps of one fault in two of five calls; nil if the caller should draw a fault of the network or a process.
    mutating func next() -> [Scenario.Step]? {
        guard Int.random(in: 0..<5, using: &random) < 2 else { return nil }
        if !isFinalized, Int.random(in: 0..<3, using: &random) > 0 { return changePrograms() }
        // `outdated` does not follow the programs of cloned and replaced machines.
        switch Int.random(in: 0..<(outdated.isEmpty ? 14 : 5), using: &random) {
        case 0, 1: return slowDisks()
        case 2: return jumpClock()
        case 3: return slewClock()
        case 4:
            let victim = member()
            return [.freeze(victim), run(100...6000), .resume(victim)]
        case 5: return members.count >= 3 ? startWithWrongClock() : jumpClock()
        case 6, 7: return Self.calm + replaceDirectories(by: Scenario.Step.wipe)
        case 8, 9:
            // The restart adds entries that the backups lack.
            let backups = members.map(Scenario.Step.backUp)
            return Self.calm + backups + restart(member()) + [Self.settle]
                + replaceDirectories(by: Scenario.Step.restore)
        case 10: return clone()
        case 11:
            mayRollBack = false
            let victim = member()
            return Self.calm + [.crash(victim), run(10...4000), .replaceMachine(victim), .start(victim), Self.settle]
        default: return isFinalized ? changeSettings() : changePrograms()
        }
    }

    static let settle = Scenario.Step.settle(90_000)
    /// Starts twice, because a node that was draining or stopping ends while the cluster settles.
    static let calm: [Scenario.Step] = [.heal, .startAll, settle, .startAll, settle]

    mutating func member() -> Int { members[Int.random(in: members.indices, using: &random)] }
    private mutating func flip() -> Bool { Bool.random(using: &random) }

    private mutating func run(_ milliseconds: ClosedRange<UInt64>) -> Scenario.Step {
        .run(UInt64.random(in: milliseconds, using: &random))
    }

    private mutating func restart(_ index: Int) -> Steps { [.crash(index), run(10...1500), .start(index)] }

    // MARK: - Machines and addresses

    mutating func setSeeds(_ seeds: [Int]) -> Scenario.Step {
        hasChangedSeeds = true
        return .setSeeds(seeds)
    }

    /// An autoscaler replaces some machines: it starts a new one, waits until that is ready, and ends an old one. Nil if
    /// the cluster could not spare a node, or has the old program.
    mutating func replaceInTurn() -> [Scenario.Step]? {
        guard members.count >= 3, isFinalized else { return nil }
        let (isOrderly, isHasty) = (Int.random(in: 0..<3, using: &random) == 0, flip())
        hasRetired = true
        var steps = Self.calm
        for old in members.shuffled(using: &random).prefix(Int.random(in: 2...3, using: &random)) {
            let new = machineCount
            noteAddedNode()
            members.removeAll { $0 == old }
            steps += [.addNode, .awaitReady(new, 60_000), run(isHasty ? 0...300 : 300...6000)]
            if isOrderly { steps += [.stop(old), .awaitEnd(old, 30_000)] }
            steps += [.retire(old), setSeeds(Array(members.suffix(3)))]
        }
        return steps + [Self.settle]
    }

    /// A second cluster, blank or established, swaps an address with a member, which may outdate a seed. Nil if that is the only
    /// seed: a node at its address looks like the reinstalled seed.
    mutating func addStrangers() -> [Scenario.Step]? {
        let member = member()
        if hasOneSeed, member == 0 { return nil }
        // A blank node without seeds joins the cluster that names it. The seed n2 is a host name, which moves with its machine.
        let count = Int.random(in: (member == 1 ? 1 : 2)...3, using: &random)
        hasChangedSeeds = true
        let stranger = machineCount + Int.random(in: 0..<count, using: &random)
        machineCount += count
        var steps: Steps = [.addCluster(count)] + (flip() ? [] : [run(2000...3000)])
        steps += [.swapAddresses(member, stranger), .start(stranger), run(600...5000)]
        if flip() { steps.append(.hotRestartGateways) }
        return steps + [.heal, .startAll, Self.settle, .removeClones]
    }

    // MARK: - Directories and disks

    /// Replaces one directory, or any number up to all.
    private mutating func replaceDirectories(by step: (Int) -> Scenario.Step) -> Steps {
        // A new cluster would start at the newest version.
        mayRollBack = false
        let shuffled = members.shuffled(using: &random)
        let victims = shuffled.prefix(
            flip() || hasRetired || hasChangedSeeds ? 1 : Int.random(in: 1...members.count, using: &random)
        )
        let intact = shuffled.dropFirst(victims.count)
        let paused = intact.count >= 2 && flip() ? Array(intact.prefix(1)) : []
        var steps = paused.map(Scenario.Step.pause) + victims.map(step)
        steps.append(run(10...3000))
        for victim in victims { steps += [.start(victim), run(0...300)] }
        for index in paused { steps += [run(100...4000), .resume(index)] }
        return steps + [Self.settle]
    }

    private mutating func clone() -> Steps {
        if flip() {
            let original = member()
            noteAddedNode()
            return Self.calm + [.clone(original), run(1000...2000), Self.settle]
        }
        let originals = Array(members.shuffled(using: &random).prefix(Int.random(in: 1...3, using: &random)))
        machineCount += originals.count
        return Self.calm + [.cloneApart(originals), run(1000...4000), .removeClones]
    }

    private mutating func slowDisks() -> Steps {
        let slow = flip() ? members : [member()]
        let milliseconds = UInt64.random(in: flip() ? 50...400 : 400...2000, using: &random)
        // Without a restart, little is written to the log.
        return [.slowDisk(milliseconds, slow)] + restart(member()) + [run(1000...8000), .slowDisk(0, slow)]
            + [.run(2 * milliseconds)]
    }

    // MARK: - Clocks

    private mutating func clockError() -> Int64 {
        let size: Int64 = [2000, 60_000, 3_600_000, 365 * 86_400_000].randomElement(using: &random) ?? 2000
        return flip() ? size : -size
    }

    private mutating func jumpClock() -> Steps {
        let victim = member()
        let flush: Steps = flip() ? [.flushLater(2)] : []
        return [.setClock(victim, clockError()), run(100...3000)] + flush + [run(10...1000), .setClock(victim, 0)]
    }

    /// Only among three or more members: the cluster's time is the voters' median.
    private mutating func startWithWrongClock() -> Steps {
        let victim = member()
        return Self.calm + [.crash(victim), .setClock(victim, clockError()), run(10...1500), .start(victim)]
            + [Self.settle, run(500...2000), .setClock(victim, 0)]
    }

    private mutating func slewClock() -> Steps {
        let victim = member()
        let size = flip() ? MachineClock.slewThousandthsMax : Int64.random(in: 1...50, using: &random)
        // The rate matters when a lease has to run out.
        let others = members.filter { $0 != victim }
        return [.slewClock(victim, flip() ? size : -size), run(800...2000), .partition([victim], others)]
            + [run(500...3000), .heal, .slewClock(victim, 0)]
    }

    // MARK: - Programs and settings

    private mutating func changePrograms() -> Steps {
        let victim = member()
        if outdated.contains(victim) ? flip() : mayRollBack && flip() {
            return install(outdated.contains(victim) ? .newest : .oldest, on: victim)
        }
        var steps = Self.calm
        for index in outdated.sorted() { steps += install(.newest, on: index) + [Self.settle] }
        if flip() { steps.append(.holdUpgrade(at: member())) }
        guard flip() else { return steps }
        isFinalized = true
        mayRollBack = false
        return steps + [.run(500), .finalize(at: member()), .awaitVersion(.newest, 5000)]
    }

    private mutating func install(_ program: ClusterVersion, on index: Int) -> Steps {
        if program == .newest { outdated.remove(index) } else { outdated.insert(index) }
        let end: Steps = flip() ? [.crash(index)] : [.stop(index), .awaitEnd(index, 30_000)]
        return end + [.install(index, program), .start(index)]
    }

    private mutating func changeSettings() -> Steps {
        // While only one member has the new value, the cluster keeps the old one.
        let first = [member()]
        if Int.random(in: 0..<3, using: &random) > 0 {
            let replicas = Int.random(in: 0...2, using: &random)
            return [.setReplicas(replicas, first), run(10...1500), .setReplicas(replicas, members), run(10...2000)]
        }
        let policy = PartitionPolicy.allCases.randomElement(using: &random) ?? .safe
        return [.setPartition(policy, first), run(10...1500), .setPartition(policy, members), run(10...2000)]
    }
}
