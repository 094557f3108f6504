import CacheNode
import CacheStore
import ClusterCore

/// A scenario with the seed of its load, as one line of text that can be stored, read and replayed.
///
///     nodes=3 replicas=1 seed=17; crash n2; run 3000; start n2; settle 60000
///
/// Options come first and may be left out; what is not named is as in `Scenario`. Steps are called as in `Scenario.Step`,
/// nodes as in the log, and times are in milliseconds. A seed alone gives another scenario whenever the drawing of faults
/// changes; a schedule does not.
package struct Schedule: Sendable {
    enum Option: String, CaseIterable {
        case nodes, replicas, witness, workers, seeds, orderedIDs, program, finalizeDelay, zones, gateways, clients
        case keys, collisions, varied, readers, values, largeOneIn, memory, lightNodes, tombstones, snapshots
        case pipeline, keyPipelines, fillDelay, roomWait, forgetAfter, drawn, skew
        case sessions, afterOutage, resyncSlots
        case buffers, bandwidth, turns, lag, pauses, timeout, writeTimeout, outcomes, tenants, diesWithPower, aside
        case asideHoldOff, asidePatterns
        case sweep, localReads, nodeLocalReads, clock
        case asideThreads, asideWait, asideWindow, asideFlushes, openMisses, disk, diskRegion, diskBuffer, diskAfter
        case diskDelay, diskBandwidth, diskMixed, compression, racers, partition, reads, seed, takesOvertaken
        case evictsAlone, unrepaired, permit
    }

    package var scenario: Scenario
    package var seed: UInt64

    package init(_ scenario: Scenario, seed: UInt64) {
        self.scenario = scenario
        self.seed = seed
    }

    package init(_ text: String) throws(ScheduleError) {
        scenario = Scenario("schedule", [])
        seed = 1
        for (index, part) in text.split(separator: ";").enumerated() {
            var words = Words(part)
            if index == 0, part.contains("=") {
                while let word = words.nextIfAny() { try set(word) }
            } else {
                scenario.steps.append(try Scenario.Step(&words))
            }
            try words.end()
        }
        try checkNodes()
        if scenario.load.aside == nil, let step = scenario.steps.first(where: \.needsApplications) {
            throw ScheduleError("'\(step.text)' needs the option aside")
        }
        if scenario.load.disk == nil, let step = scenario.steps.first(where: \.needsDisks) {
            throw ScheduleError("'\(step.text)' needs the option disk")
        }
    }

    /// The text that reproduces this scenario.
    package var text: String {
        var options = ["nodes=\(scenario.nodes)", "replicas=\(scenario.replicas)"]
        if scenario.isDrawn { options.append("drawn=true") }
        if scenario.skewMilliseconds != WorldOptions.skewMillisecondsMax {
            options.append("skew=\(scenario.skewMilliseconds)")
        }
        if scenario.hasWitness { options.append("witness=true") }
        if scenario.workers != 1 { options.append("workers=\(scenario.workers)") }
        if scenario.seedCount != 3 { options.append("seeds=\(scenario.seedCount)") }
        if scenario.hasOrderedIDs { options.append("orderedIDs=true") }
        if scenario.program != .newest { options.append("program=\(scenario.program)") }
        if scenario.takesOvertakenWrites { options.append("takesOvertaken=true") }
        if scenario.evictsAlone { options.append("evictsAlone=true") }
        if scenario.isUnrepaired { options.append("unrepaired=true") }
        if let permit = scenario.permitMilliseconds { options.append("permit=\(permit)") }
        if let delay = scenario.finalizeDelayMilliseconds { options.append("finalizeDelay=\(delay)") }
        if let delay = scenario.rereplicationDelayMilliseconds { options.append("fillDelay=\(delay)") }
        if let wait = scenario.roomWaitMilliseconds { options.append("roomWait=\(wait)") }
        if let delay = scenario.forgetAfterMilliseconds { options.append("forgetAfter=\(delay)") }
        if scenario.partition != .safe { options.append("partition=\(scenario.partition)") }
        if scenario.reads != .primary { options.append("reads=\(scenario.reads)") }
        if scenario.zones != 0 { options.append("zones=\(scenario.zones)") }
        if scenario.gateways != 0 { options.append("gateways=\(scenario.gateways)") }
        if scenario.clients != 8 { options.append("clients=\(scenario.clients)") }
        let (load, usual) = (scenario.load, Load())
        if load.registerKeys != usual.registerKeys { options.append("keys=\(load.registerKeys)") }
        if load.collidingPairs != 0 { options.append("collisions=\(load.collidingPairs)") }
        if load.isVaried { options.append("varied=true") }
        if load.readers != 0 { options.append("readers=\(load.readers)") }
        if load.valueBytesMax != usual.valueBytesMax { options.append("values=\(load.valueBytesMax)") }
        if load.largeOneIn != usual.largeOneIn { options.append("largeOneIn=\(load.largeOneIn)") }
        if load.memoryBytes != usual.memoryBytes { options.append("memory=\(load.memoryBytes)") }
        if load.hasLightNodes { options.append("lightNodes=true") }
        if let bytes = load.tombstoneBytesMax { options.append("tombstones=\(bytes)") }
        if let bytes = load.snapshotBytesMax { options.append("snapshots=\(bytes)") }
        if let bytes = load.bufferBytes { options.append("buffers=\(bytes)") }
        if let rate = load.linkBytesPerSecond { options.append("bandwidth=\(rate)") }
        if load.turnMillisecondsMax != 0 { options.append("turns=\(load.turnMillisecondsMax)") }
        if load.lagMillisecondsMax != 0 { options.append("lag=\(load.lagMillisecondsMax)") }
        if load.pauseMillisecondsMax != usual.pauseMillisecondsMax {
            options.append("pauses=\(load.pauseMillisecondsMax)")
        }
        if let timeout = load.timeoutMilliseconds { options.append("timeout=\(timeout)") }
        if let timeout = load.writeTimeoutMilliseconds { options.append("writeTimeout=\(timeout)") }
        if let rate = load.sweepItemsPerSecond { options.append("sweep=\(rate)") }
        if let count = load.resyncSlots { options.append("resyncSlots=\(count)") }
        if let count = load.outcomesMax { options.append("outcomes=\(count)") }
        if load.hasTenants { options.append("tenants=true") }
        if load.hasCompression { options.append("compression=true") }
        if load.hasLocalReads { options.append("localReads=true") }
        if load.hasNodeLocalReads { options.append("nodeLocalReads=true") }
        if load.clock != .trusted { options.append("clock=\(load.clock)") }
        if load.hasSessions { options.append("sessions=true") }
        if load.afterOutage != .auto { options.append("afterOutage=\(load.afterOutage.rawValue)") }
        if load.diesWithPower { options.append("diesWithPower=true") }
        if let count = load.pipelineCountMax { options.append("pipeline=\(count)") }
        if let oneIn = load.keyPipelineOneIn { options.append("keyPipelines=\(oneIn)") }
        options += load.aside?.options ?? []
        options += load.disk?.options ?? []
        if scenario.racers != 0 { options.append("racers=\(scenario.racers)") }
        options.append("seed=\(seed)")
        return ([options.joined(separator: " ")] + scenario.steps.map(\.text)).joined(separator: "; ")
    }

    /// The same scenario with only these steps; nil if one of them refers to a node that would not exist yet.
    package func keeping(_ steps: [Int]) -> Schedule? {
        var shorter = self
        shorter.scenario.steps = steps.map { scenario.steps[$0] }
        return (try? shorter.checkNodes()) == nil ? nil : shorter
    }

    /// The same faults with another interleaving. Variant 0 is this schedule. The odd ones begin a few milliseconds later,
    /// and the even ones have another load.
    package func variant(_ number: Int) -> Schedule {
        var variant = self
        if number.isMultiple(of: 2) {
            variant.seed &+= UInt64(number / 2)
        } else {
            variant.scenario.steps.insert(.run(UInt64(number)), at: 0)
        }
        return variant
    }

    /// The schedules that lack one of its options.
    package var withFewerOptions: [Schedule] {
        let parts = text.split(separator: ";")
        let options = parts[0].split(separator: " ")
        let kept = [Option.nodes, .replicas, .seed, .drawn].map { "\($0)=" }
        return options.filter { option in !kept.contains { option.hasPrefix($0) } }.compactMap { option in
            let rest = options.filter { $0 != option }.joined(separator: " ")
            return try? Schedule(([rest[...]] + parts.dropFirst()).joined(separator: ";"))
        }.filter { $0.text != text }
    }

    private mutating func set(_ word: Substring) throws(ScheduleError) {
        let parts = word.split(separator: "=", maxSplits: 1)
        guard parts.count == 2 else { throw ScheduleError("'\(word)' is no option: write name=value") }
        func count(_ range: ClosedRange<Int>) throws(ScheduleError) -> Int {
            guard let number = Int(parts[1]), range.contains(number) else {
                throw ScheduleError("'\(word)': \(parts[0]) takes \(range.lowerBound) to \(range.upperBound)")
            }
            return number
        }
        func milliseconds(_ range: ClosedRange<UInt64>) throws(ScheduleError) -> UInt64 {
            UInt64(try count(Int(range.lowerBound)...Int(range.upperBound)))
        }
        func flag() throws(ScheduleError) -> Bool {
            guard let isOn = Bool(String(parts[1])) else {
                throw ScheduleError("'\(word)': \(parts[0]) is true or false")
            }
            return isOn
        }
        var aside: AsideLoad {
            get { scenario.load.aside ?? AsideLoad() }
            set { scenario.load.aside = newValue }
        }
        var disk: DiskLoad {
            get { scenario.load.disk ?? DiskLoad() }
            set { scenario.load.disk = newValue }
        }
        func blocks() throws(ScheduleError) -> Int {
            let bytes = try count((16 << 10)...(4 << 20))
            guard bytes.isMultiple(of: DiskConfiguration.blockBytes) else {
                throw ScheduleError("'\(word)': \(parts[0]) takes a multiple of \(DiskConfiguration.blockBytes)")
            }
            return bytes
        }
        switch Option(rawValue: String(parts[0])) {
        case .nodes: scenario.nodes = try count(1...Scenario.nodesMax)
        case .replicas: scenario.replicas = try count(0...7)
        case .drawn: scenario.isDrawn = try flag()
        case .skew: scenario.skewMilliseconds = Int64(try count(0...Int(WorldOptions.skewMillisecondsMax)))
        case .witness: scenario.hasWitness = try flag()
        case .workers: scenario.workers = try count(1...16)
        case .seeds: scenario.seedCount = try count(1...64)
        case .orderedIDs: scenario.hasOrderedIDs = try flag()
        case .program:
            let range = Int(ClusterVersion.oldest.number)...Int(ClusterVersion.newest.number)
            scenario.program = ClusterVersion(UInt16(try count(range)))
        case .takesOvertaken: scenario.takesOvertakenWrites = try flag()
        case .evictsAlone: scenario.evictsAlone = try flag()
        case .unrepaired: scenario.isUnrepaired = try flag()
        case .permit: scenario.permitMilliseconds = UInt64(try count(1...1000))
        case .finalizeDelay: scenario.finalizeDelayMilliseconds = UInt64(try count(0...1_000_000))
        case .fillDelay: scenario.rereplicationDelayMilliseconds = try milliseconds(0...86_400_000)
        case .roomWait: scenario.roomWaitMilliseconds = try milliseconds(1...86_400_000)
        case .forgetAfter: scenario.forgetAfterMilliseconds = try milliseconds(1...86_400_000)
        case .zones: scenario.zones = try count(0...64)
        case .gateways: scenario.gateways = try count(0...64)
        case .clients: scenario.clients = try count(0...1000)
        case .keys: scenario.load.registerKeys = try count(1...1_000_000)
        case .collisions: scenario.load.collidingPairs = try count(0...1000)
        case .varied: scenario.load.isVaried = try flag()
        case .readers: scenario.load.readers = try count(0...1000)
        case .values: scenario.load.valueBytesMax = try count(0...1_000_000)
        case .largeOneIn: scenario.load.largeOneIn = try count(0...1_000_000)
        case .memory: scenario.load.memoryBytes = try count(1_000_000...1_000_000_000)
        case .lightNodes: scenario.load.hasLightNodes = try flag()
        case .tombstones: scenario.load.tombstoneBytesMax = try count(0...1_000_000)
        case .snapshots: scenario.load.snapshotBytesMax = try count(1...1_000_000)
        case .buffers: scenario.load.bufferBytes = try count(4096...1_000_000_000)
        case .bandwidth: scenario.load.linkBytesPerSecond = try count(100_000...10_000_000_000)
        case .turns: scenario.load.turnMillisecondsMax = UInt64(try count(0...1000))
        case .lag: scenario.load.lagMillisecondsMax = UInt64(try count(0...10_000))
        case .pauses: scenario.load.pauseMillisecondsMax = UInt64(try count(1...10_000))
        case .timeout: scenario.load.timeoutMilliseconds = try milliseconds(Load.timeoutMillisecondsRange)
        case .writeTimeout: scenario.load.writeTimeoutMilliseconds = UInt64(try count(20...5000))
        case .sweep: scenario.load.sweepItemsPerSecond = UInt64(try count(1...1_000_000_000))
        case .resyncSlots: scenario.load.resyncSlots = try count(1...1024)
        case .outcomes: scenario.load.outcomesMax = try count(1...1_000_000)
        case .tenants: scenario.load.hasTenants = try flag()
        case .compression: scenario.load.hasCompression = try flag()
        case .localReads: scenario.load.hasLocalReads = try flag()
        case .nodeLocalReads: scenario.load.hasNodeLocalReads = try flag()
        case .clock:
            guard let platform = SimulatedPlatform(rawValue: String(parts[1])) else {
                throw ScheduleError("'\(word)': clock is trusted, untrusted or host")
            }
            scenario.load.clock = platform
        case .pipeline: scenario.load.pipelineCountMax = try count(1...10_000)
        case .keyPipelines: scenario.load.keyPipelineOneIn = try count(1...10_000)
        case .sessions: scenario.load.hasSessions = try flag()
        case .afterOutage:
            guard let policy = OutagePolicy(rawValue: String(parts[1])) else {
                throw ScheduleError("'\(word)': afterOutage is auto, keep or flush")
            }
            scenario.load.afterOutage = policy
        case .diesWithPower: scenario.load.diesWithPower = try flag()
        case .aside:
            guard let style = AsideLoad.Style(rawValue: String(parts[1])) else {
                throw ScheduleError("'\(word)': aside is dedicated, pooled, shared or mixed")
            }
            aside.style = style
        case .asideThreads: aside.threads = try count(0...100)
        case .asideWait: aside.waitMilliseconds = try milliseconds(CacheAsideSettings.waitMillisecondsRange)
        case .asideWindow: aside.windowMilliseconds = try milliseconds(CacheAsideSettings.windowMillisecondsRange)
        case .asideHoldOff: aside.holdOffMilliseconds = try milliseconds(CacheAsideSettings.holdOffMillisecondsRange)
        case .asidePatterns: aside.hasAllPatterns = try flag()
        case .asideFlushes: aside.flushes = try flag()
        case .openMisses: aside.openMissesMax = try count(1...OpenMisses.countMaxDefault)
        case .disk: disk.regionCount = try count(8...1024)
        case .diskRegion: disk.regionBytes = try blocks()
        case .diskBuffer: disk.bufferBytes = try blocks()
        case .diskAfter: disk.demotesAfterMilliseconds = try milliseconds(1...100_000)
        case .diskDelay: disk.delayMillisecondsMax = try milliseconds(0...2000)
        case .diskBandwidth: disk.bytesPerSecond = try count(100_000...10_000_000_000)
        case .diskMixed: disk.isMixed = try flag()
        case .racers: scenario.racers = try count(0...1000)
        case .partition:
            guard let policy = [PartitionPolicy.auto, .safe, .available].first(where: { "\($0)" == parts[1] }) else {
                throw ScheduleError("'\(word)': partition is auto, safe or available")
            }
            scenario.partition = policy
        case .reads:
            guard let place = ReadPlace(rawValue: String(parts[1])) else {
                throw ScheduleError("'\(word)': reads is primary or nearest")
            }
            scenario.reads = place
        case .seed:
            guard let seed = UInt64(parts[1]) else { throw ScheduleError("'\(word)': a seed is a number") }
            self.seed = seed
        case nil: throw ScheduleError("there is no option '\(parts[0])'")
        }
    }

    /// Checks that every step refers only to nodes that exist by then.
    private func checkNodes() throws(ScheduleError) {
        var count = scenario.nodes
        for step in scenario.steps {
            if let missing = step.nodes.first(where: { $0 >= count }) {
                throw ScheduleError("'\(step.text)': there is no n\(missing + 1) by then")
            }
            count += step.addedNodeCount
        }
    }
}

/// Why a text is not a valid schedule.
package struct ScheduleError: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) {
        self.description = description
    }
}

/// The words of one step, taken one after the other.
struct Words {
    private let text: String
    private var rest: ArraySlice<Substring>

    init(_ text: Substring) {
        rest = text.split(separator: " ")[...]
        self.text = rest.joined(separator: " ")
    }

    mutating func nextIfAny() -> Substring? { rest.popFirst() }

    mutating func next(_ meaning: String) throws(ScheduleError) -> Substring {
        guard let word = rest.popFirst() else { throw ScheduleError("'\(text)' lacks \(meaning)") }
        return word
    }

    mutating func number(_ meaning: String) throws(ScheduleError) -> UInt64 {
        let word = try next(meaning)
        guard let number = UInt64(word) else { throw ScheduleError("'\(text)': '\(word)' is not \(meaning)") }
        return number
    }

    mutating func number(_ meaning: String, in range: ClosedRange<Int64>) throws(ScheduleError) -> Int64 {
        let word = try next(meaning)
        guard let number = Int64(word), range.contains(number) else {
            throw ScheduleError(
                "'\(text)': '\(word)' is not \(meaning) from \(range.lowerBound) to \(range.upperBound)"
            )
        }
        return number
    }

    mutating func version() throws(ScheduleError) -> ClusterVersion {
        let range = Int64(ClusterVersion.oldest.number)...Int64(ClusterVersion.newest.number)
        return ClusterVersion(UInt16(try number("a cluster version", in: range)))
    }

    mutating func replicas() throws(ScheduleError) -> Int { Int(try number("a number of replicas", in: 0...7)) }

    mutating func policy() throws(ScheduleError) -> PartitionPolicy {
        let word = try next("a partition policy")
        guard let policy = PartitionPolicy(rawValue: String(word)) else {
            throw ScheduleError("'\(text)': '\(word)' is not auto, safe or available")
        }
        return policy
    }

    mutating func choice<Choice: CaseIterable & RawRepresentable<String>>(
        _ kind: String
    ) throws(ScheduleError) -> Choice {
        let name = try next("a \(kind)")
        guard let choice = Choice(rawValue: String(name)) else {
            let names = Choice.allCases.map(\.rawValue).joined(separator: ", ")
            throw ScheduleError("there is no \(kind) '\(name)'; there are \(names)")
        }
        return choice
    }

    /// Prefixes up to the end.
    mutating func flush() throws(ScheduleError) -> PrefixFlush {
        guard let flush = PrefixFlush(checking: exchange(&rest, with: []).map(String.init)) else {
            throw ScheduleError("'\(text)' lacks prefixes, or has an empty one or too many")
        }
        return flush
    }

    /// A node by its name: `n1` is the first.
    mutating func node() throws(ScheduleError) -> Int {
        let word = try next("a node")
        guard word.first == "n", let number = Int(word.dropFirst()), number > 0 else {
            throw ScheduleError("'\(text)': '\(word)' is not a node; the first is n1")
        }
        return number - 1
    }

    /// Nodes up to the end, or up to a word that separates two groups of them.
    mutating func nodes(until separator: Substring? = nil) throws(ScheduleError) -> [Int] {
        var nodes: [Int] = []
        while !rest.isEmpty, rest.first != separator { nodes.append(try node()) }
        if separator != nil { _ = try next("a second group of nodes") }
        return nodes
    }

    func end() throws(ScheduleError) {
        if let word = rest.first { throw ScheduleError("'\(text)': '\(word)' is too much") }
    }
}
