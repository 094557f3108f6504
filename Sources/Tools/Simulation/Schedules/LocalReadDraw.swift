import ClusterCore

/// Draws the clocks and local reads of a random schedule, and adds faults of the gateways that read locally.
///
/// Most schedules have the defaults: local reads at all nodes and gateways, unless the clock is untrusted. One in eight
/// turns them off at the nodes, and one in eight at the gateways.
enum LocalReadDraw {
    private static let openingOneIn: UInt64 = 120

    /// A few seeds begin with a `LocalRace` or a `PauseRace`.
    static func opening(seed: UInt64) -> Scenario? {
        if seed % openingOneIn == 67 { return stoppedClocks(seed: seed) }
        guard seed % openingOneIn == 7 else { return nil }
        let races: [LocalRace] = [.cutOff, .lateLease, .frozen, .idle, .newLink, .expiry, .fenced, .reboot]
        var scenario = Scenario("", nodes: 3, [.localRace(races[Int(seed / openingOneIn) % races.count])])
        (scenario.gateways, scenario.clients, scenario.load.hasLocalReads) = (2, 1, true)
        return scenario
    }

    private static func stoppedClocks(seed: UInt64) -> Scenario {
        var random = Xoshiro256(seed: seed ^ 0x7061_7573_65)
        let race = PauseRace.allCases[Int(seed / openingOneIn) % PauseRace.allCases.count]
        let platform: SimulatedPlatform = race == .primary || Bool.random(using: &random) ? .host : .untrusted
        let milliseconds = UInt64.random(in: 50...(race == .primary ? 4000 : 500), using: &random)
        var scenario = Scenario.scripted("", PauseRace.schedule(platform, [(race, milliseconds)]))
        scenario.clients = 1
        return scenario
    }

    static func apply(to scenario: inout Scenario, seed: UInt64) {
        var random = Xoshiro256(seed: seed ^ 0x6c6f_6361_6c)
        let draw = KeyHash.mix(seed)
        scenario.load.hasNodeLocalReads = draw % 8 != 1
        scenario.load.clock = draw / 8 % 8 == 0 ? .untrusted : draw / 8 % 8 == 1 ? .host : .trusted
        guard scenario.gateways > 0, Int.random(in: 0..<8, using: &random) > 0 else { return }
        scenario.load.hasLocalReads = true
        // A lease ends 40 ms after the last read, and a grant with the next write.
        if Bool.random(using: &random) {
            (scenario.clients, scenario.load.readers) = (scenario.clients + 4, scenario.load.readers + 4)
            scenario.load.pauseMillisecondsMax = min(scenario.load.pauseMillisecondsMax, 60)
        }
        let slew = MachineClock.slewThousandthsMax * (Int.random(in: 0..<4, using: &random) == 0 ? 1 : -1)
        if Int.random(in: 0..<3, using: &random) == 0 {
            insert(.slewGateways(slew), into: &scenario.steps, using: &random)
        }
        for _ in 0..<Int.random(in: 1...3, using: &random) {
            let isLong = Int.random(in: 0..<4, using: &random) == 0
            let milliseconds = UInt64.random(in: isLong ? 200...2000 : 10...200, using: &random)
            let fault: Scenario.Step =
                Int.random(in: 0..<3, using: &random) == 0 ? .pauseGateways(milliseconds) : .cutGateways(milliseconds)
            insert(fault, into: &scenario.steps, using: &random)
        }
    }

    /// Half of the faults directly follow a planned change or a flush. None comes while requests are timed, or between
    /// a `settle` and writes that only prepare a check and need a calm cluster.
    private static func insert(
        _ fault: Scenario.Step,
        into steps: inout [Scenario.Step],
        using random: inout Xoshiro256
    ) {
        var (isTimed, places, meetings) = (false, [Int](), [Int]())
        for (index, step) in steps.enumerated() {
            switch step {
            case .beginTimes: isTimed = true
            case .endTimes: isTimed = false
            case _ where isTimed: break
            case .run: places.append(index + 1)
            case .burst, .storeBatch, .fill:
                let settled = steps[..<index].lastIndex { if case .settle = $0 { true } else { false } } ?? 0
                places.removeAll { $0 > settled }
                meetings.removeAll { $0 > settled }
            case .flushAll, .flushPrefix: meetings.append(index + 1)
            default: if step.effect == .plannedChange { meetings.append(index + 1) }
            }
        }
        let choices = !meetings.isEmpty && Bool.random(using: &random) ? meetings : places
        if let place = choices.randomElement(using: &random) { steps.insert(fault, at: place) }
    }
}
