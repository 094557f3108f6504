import ClusterCore
package import Membership

/// The first start of a group: blank machines start one by one behind changing partitions, and their only seed is a name
/// that shows each a part of them. Then the network heals, and they must become one cluster.
///
/// A second cluster is a known limit only if each of its founders was shown no machine outside it.
package struct GroupCampaign {
    private static let name = "group"
    private static let stepMilliseconds: UInt64 = 250
    /// The steps with partitions, and those that may follow until all agree.
    private static let faultSteps = 80
    private static let healedSteps = 2400

    package let count: Int
    private let answerSize: Int
    /// Machines with one resolver get the same answer.
    private let resolverCount: Int
    /// For how many steps a resolver keeps its answer.
    private let answerSteps: Int
    private let isLogging: Bool
    private var random: Xoshiro256
    private var simulator: GossipSimulator
    /// The answers that each resolver has given.
    private var answers: [[[Int]]]
    private var outcome = GossipCampaign.Outcome()

    package init(seed: UInt64, rules: MembershipRules = MembershipRules(), isLogging: Bool = false) {
        var random = Xoshiro256(seed: seed ^ 0x67_726f_7570)
        let count = Int.random(in: 3...20, using: &random)
        let resolverCount = [1, 3, count, count][Int.random(in: 0..<4, using: &random)]
        answerSize = [3, 5, 8, 8][Int.random(in: 0..<4, using: &random)]
        answerSteps = [4, 40][Int.random(in: 0..<2, using: &random)]
        var (simulator, configuration) = (GossipSimulator(seed: seed), MembershipConfiguration())
        configuration.hasGroupSeed = true
        configuration.listenMilliseconds = 1000
        configuration.rules = rules
        simulator.network.lossPercent = [0, 0, 5][Int.random(in: 0..<3, using: &random)]
        for index in 0..<count {
            _ = simulator.add(seeds: [HostAndPort(host: Self.name, port: 11_212)], configuration: configuration)
            simulator.start(index, afterMilliseconds: UInt64.random(in: 0...5000, using: &random))
        }
        self.count = count
        self.resolverCount = resolverCount
        self.isLogging = isLogging
        self.random = random
        self.simulator = simulator
        answers = Array(repeating: [], count: resolverCount)
    }

    package consuming func run() -> GossipCampaign.Outcome {
        for step in 0..<(Self.faultSteps + Self.healedSteps) {
            if step % answerSteps == 0 { drawAnswers() }
            if step < Self.faultSteps, step % 32 == 0 { partition(sides: Int.random(in: 1...3, using: &random)) }
            if step == Self.faultSteps {
                partition(sides: 1)
                simulator.network.lossPercent = 0
            }
            simulator.run(milliseconds: Self.stepMilliseconds)
            outcome.virtualMilliseconds += Self.stepMilliseconds
            checkClusters()
            if !outcome.breaches.isEmpty { break }
            if step >= Self.faultSteps, simulator.agrees(up: count) {
                outcome.agreedAfter = Double(step - Self.faultSteps) * Double(Self.stepMilliseconds)
                break
            }
        }
        if outcome.agreedAfter == nil, outcome.breaches.isEmpty {
            outcome.add(.noAgreement, "the group has not become one cluster: \(clusters())")
        }
        outcome.trace = simulator.trace
        outcome.calls = simulator.callCount
        return outcome
    }

    private mutating func drawAnswers() {
        for resolver in 0..<resolverCount {
            let answer = Array((0..<count).shuffled(using: &random).prefix(answerSize))
            answers[resolver].append(answer)
            for index in stride(from: resolver, to: count, by: resolverCount) {
                simulator.names["\(index)/\(Self.name)"] = answer.map(GossipSimulator.endpoint)
            }
            log("resolver \(resolver) answers \(answer)")
        }
    }

    private mutating func partition(sides: Int) {
        for index in 0..<count {
            let side = Int.random(in: 0..<sides, using: &random)
            simulator.edit(index) { $0.side = side }
        }
        log("the sides are \(simulator.nodes.map(\.side))")
    }

    /// The machines of each cluster: those that know each other, directly or through others.
    private func clusters() -> [[Int]] {
        var clusters: [Set<Int>] = []
        for index in 0..<count where simulator.nodes[index].membership?.isJoined == true {
            let known = Set((0..<count).filter { simulator.view(of: $0, by: index) != nil })
            let united = clusters.filter { !$0.isDisjoint(with: known) }.reduce(known) { $0.union($1) }
            clusters = clusters.filter { $0.isDisjoint(with: known) } + [united]
        }
        return clusters.map { $0.sorted() }
    }

    private mutating func checkClusters() {
        let clusters = clusters()
        guard clusters.count > 1 else { return }
        for cluster in clusters {
            for founder in cluster where simulator.nodes[founder].formedCount > 0 {
                let shown = answers[founder % resolverCount]
                if shown.contains(where: { Set($0).isSubset(of: cluster) }) { continue }
                outcome.add(.clustersMixed, "\(founder) was shown other machines, and has formed one of \(clusters)")
                return
            }
        }
    }

    private mutating func log(_ text: String) {
        if isLogging { outcome.lines.append("\(outcome.virtualMilliseconds) ms: \(text)") }
    }
}
