import ClusterCore

/// Draws restarts, outages, operators' commands and changes of the load for a random schedule.
struct OperationDraw {
    typealias Step = Scenario.Step

    private var random: Xoshiro256
    private var hasZones: Bool

    /// - Parameter hasZones: there are three, and the cluster is meant to survive the loss of one.
    init(seed: UInt64, hasZones: Bool) {
        (random, self.hasZones) = (Xoshiro256(seed: seed ^ 0x6f70_6572), hasZones)
    }

    /// The steps of one operation in about three calls in ten; nil if the caller should draw another fault.
    mutating func next(_ machines: inout MachineFaults) -> [Step]? {
        let members = machines.members
        if isDrawn(oneIn: 14) {
            // The longer ones last until `status` must name the node, and until a quarantined node leaves the ring.
            let wait = run(isDrawn(oneIn: 2) ? 2000...9000 : 11_500...14_000)
            return OverlapDraw.sicken(members, using: &random) + [wait, .heal]
        }
        if isDrawn(oneIn: 40) {
            // A machine that fails slowly must cost no item.
            let (victim, sickness) = (machines.member(), Sickness.allCases.randomElement(using: &random) ?? .stutter)
            return MachineFaults.calm
                + [.sicken(victim, sickness), run(200...2500), .crash(victim), run(1000...2000), .heal, .start(victim)]
        }
        if isDrawn(oneIn: 30) {
            return deleteInOutage(of: members.shuffled(using: &random).dropLast(members.count / 2))
        }
        if isDrawn(oneIn: 25) { return stopMost(of: members.shuffled(using: &random)) }
        if isDrawn(oneIn: 30), let steps = machines.addStrangers() { return steps }
        if isDrawn(oneIn: 25), let steps = machines.replaceInTurn() {
            // A zone may be left without a node.
            hasZones = false
            return steps
        }
        guard isDrawn(oneIn: 5) else { return nil }
        let (calm, settle) = (MachineFaults.calm, MachineFaults.settle)
        let shuffled = members.shuffled(using: &random)
        let (victim, other) = (shuffled[0], shuffled[1])
        if hasZones, members.count >= 3, isDrawn(oneIn: 3) {
            return calm + [.loseZone(victim % 3), run(100...4000), .startAll, settle]
        }
        switch Int.random(in: 0..<10, using: &random) {
        case 0, 1: return loseQuorum(shuffled.prefix(members.count / 2 + 1))
        case 2 where members.count >= 3:
            return calm + [
                .crash(victim), .run(8000), .forget(victim, at: other), run(10...1000), .start(victim), settle,
            ]
        case 3:
            let loss: [Step] = isDrawn(oneIn: 2) ? [.loseSavedStore(victim)] : []
            return calm + [.saveOnStop] + shuffled.map(Step.stop) + shuffled.map { .awaitEnd($0, 30_000) } + loss
                + [.startAll, settle]
        case 4:
            let usual = ClusterSettings.defaultFenceDelayMilliseconds
            return [.setFenceDelay(2000, members), run(10...1000), .pause(victim), run(500...3500), .resume(victim)]
                + [.setFenceDelay(usual, members), .run(500)]
        case 5: return [machines.setSeeds(shuffled.prefix(3).sorted()), .crash(victim), run(10...1500), .start(victim)]
        case 6: return [.moveClients([victim, other]), .visit(20), .restart(victim), .visit(200), .moveClients([])]
        case 7:
            let keysPerGet = Int.random(in: 10...200, using: &random)
            return calm + [.run(400), .burst(400, valueBytes: 200), .run(800), .readBursts(keysPerGet: keysPerGet)]
        default: return [.restart(victim), run(1...1000)]
        }
    }

    /// In one call in eight, cache-aside is off from some step until the faults have ended.
    mutating func switchCacheAside(in steps: inout [Step]) {
        guard isDrawn(oneIn: 8) else { return }
        let place = Int.random(in: steps.indices, using: &random)
        steps += MachineFaults.calm + [.run(500), .setCacheAside(true), .run(1000)]
        steps.insert(.setCacheAside(false), at: place)
    }

    /// The outage outlasts the deletes' deadline, so they have to be kept.
    private mutating func deleteInOutage(of victims: ArraySlice<Int>) -> [Step] {
        let outage =
            victims.map(Step.pause) + [.deleteBatch(timeout: 300), run(5600...6500)] + victims.map(Step.resume)
        return MachineFaults.calm + [.run(400), .storeBatch(50), .run(1000)] + outage + MachineFaults.calm + [
            .checkBatch
        ]
    }

    /// The stops overlap. They must cost no item unless another fault meets them.
    private mutating func stopMost(of members: [Int]) -> [Step] {
        let victims = members.prefix(
            Int.random(in: min(members.count / 2 + 1, members.count - 1)..<members.count, using: &random)
        )
        let gaps: ClosedRange<UInt64> = isDrawn(oneIn: 2) ? 0...20 : 0...1500
        return MachineFaults.calm + victims.flatMap { [.stop($0), run(gaps)] } + victims.map { .awaitEnd($0, 30_000) }
            + [run(500...5000), .startAll, MachineFaults.settle]
    }

    private mutating func loseQuorum(_ victims: ArraySlice<Int>) -> [Step] {
        let arePaused = isDrawn(oneIn: 2)
        let begin: [Step] = victims.map { arePaused ? .pause($0) : .crash($0) }
        let end: [Step] = victims.map { arePaused ? .resume($0) : .start($0) }
        return begin + [run(1000...12_000)] + end
    }

    private mutating func isDrawn(oneIn count: Int) -> Bool { Int.random(in: 0..<count, using: &random) == 0 }

    private mutating func run(_ milliseconds: ClosedRange<UInt64>) -> Step {
        .run(UInt64.random(in: milliseconds, using: &random))
    }
}
