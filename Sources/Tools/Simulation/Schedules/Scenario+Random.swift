import ClusterCore

// Random schedules.

extension Scenario {
    /// Draws a fault schedule from the seed. `links` adds losses and delays on connections. `isPlain` uses the default
    /// clients and nodes, which are otherwise random too.
    package static func random(seed: UInt64, links: Bool = false, isPlain: Bool = false, size: Int? = nil) -> Scenario {
        var scenario: Scenario
        if !isPlain, let opening = opening(seed: seed) {
            let rest = drawn(seed: seed, links: links, isPlain: true, size: opening.nodes, faults: 1...1)
            scenario = opening
            scenario.name = rest.name
            scenario.steps += MachineFaults.calm + rest.steps
        } else {
            scenario = drawn(seed: seed, links: links, isPlain: isPlain, size: size, faults: 2...5)
                .withPartialSaves(seed: seed)
        }
        scenario.isDrawn = true
        scenario.drawClocks(seed: seed)
        return scenario
    }

    /// Half of the seeds have clocks that agree, so that the quality checks apply. These end with a single crash, for P6.
    private mutating func drawClocks(seed: UInt64) {
        var random = Xoshiro256(seed: seed ^ 0x736b_6577)
        guard Bool.random(using: &random) else { return }
        skewMilliseconds = 100
        let retired = steps.compactMap { if case .retire(let node) = $0 { node } else { nil } }
        guard replicas > 0, let victim = (0..<nodes).filter({ !retired.contains($0) }).randomElement(using: &random)
        else { return }
        let crash: Step = Bool.random(using: &random) ? .crash(victim) : .powerLoss(victim)
        steps += MachineFaults.calm + [.run(3200), crash, .run(1500)]
    }

    private static func drawn(
        seed: UInt64,
        links: Bool,
        isPlain: Bool,
        size: Int?,
        faults: ClosedRange<Int>
    ) -> Scenario {
        var random = Xoshiro256(seed: seed ^ 0x7363_656e_6172_696f)
        var nodes = size ?? [3, 5, 5, 5, 6, 7].randomElement(using: &random) ?? 5
        let shape = isPlain ? nil : Shape(seed: seed, nodes: &nodes)
        let replicas = [0, 1, 1, 1, 2].randomElement(using: &random) ?? 1
        let workers = Int.random(in: 1...2, using: &random)
        var steps: [Step] = []
        var machineFaults = MachineFaults(seed: seed, nodes: nodes, isPlain: isPlain)
        var operations = OperationDraw(seed: seed, hasZones: shape?.survivesZoneLoss ?? false)
        var overlaps = OverlapDraw(seed: seed, isPlain: isPlain)
        func node() -> Int { machineFaults.member() }
        func pair() -> (Int, Int) {
            let shuffled = machineFaults.members.shuffled(using: &random)
            return (shuffled[0], shuffled[1])
        }
        func time(_ range: ClosedRange<UInt64>) -> UInt64 { UInt64.random(in: range, using: &random) }
        /// Most of what follows a fault happens in its first seconds.
        func lasting(_ range: ClosedRange<UInt64>) -> Step {
            .run(time(Int.random(in: 0..<3, using: &random) == 0 ? range : range.clamped(to: 0...3500)))
        }
        let isSequential = Bool.random(using: &random)
        /// In a sequential schedule each fault ends before the next. Otherwise faults may overlap.
        func mended() -> [Step] { isSequential || Bool.random(using: &random) ? [.heal] : [] }
        func addProcessOrNetworkFault() {
            switch Int.random(in: 0..<(links ? 22 : 13), using: &random) {
            case 0:
                let victim = node()
                steps += [.crash(victim), lasting(10...12_000), .start(victim)]
            case 1:
                let victim = node()
                steps += [.powerLoss(victim), lasting(10...15_000), .start(victim)]
            case 2, 3:
                let victim = node()
                steps += [.pause(victim), lasting(100...12_000), .resume(victim)]
            case 4:
                let (victim, other) = pair()
                let minority = nodes >= 5 && Bool.random(using: &random) ? [victim, other] : [victim]
                let rest = machineFaults.members.filter { !minority.contains($0) }
                steps += [.partition(minority, rest), lasting(200...15_000), .heal]
            case 5:
                let (left, right) = pair()
                steps += [.cut(from: left, to: right), lasting(200...15_000), .heal]
            case 6:
                let (left, right) = pair()
                steps += [.reset(left, right), .run(time(100...2000))]
            case 7:
                let victim = node()
                steps += [.drain(victim), .run(time(50...3000))]
                if Bool.random(using: &random) { steps += [.undrain(victim)] }
            case 8:
                let victim = node()
                steps += [.stop(victim), .run(time(300...3000)), .start(victim)]
            case 9: steps += [.loss(time(50...300)), lasting(1000...10_000), .heal]
            case 10: steps += [.slow, .run(time(1000...5000)), .heal]
            case 11:
                steps += [.addNode]
                machineFaults.noteAddedNode()
            case 13, 14, 15, 16: steps += [.lossOfAll(time(20...300)), lasting(500...10_000)] + mended()
            case 17, 18: steps += [.late(time(2...60)), lasting(500...8000)] + mended()
            case 19, 20, 21: steps += [.clientLoss(time(10...150)), lasting(1000...8000)] + mended()
            default: steps += [Bool.random(using: &random) ? .flushAll : .flushLater(time(1...3))]
            }
        }
        for _ in 0..<Int.random(in: faults, using: &random) {
            let (start, members) = (steps.count, machineFaults.members)
            if let fault = (isPlain ? nil : operations.next(&machineFaults)) ?? machineFaults.next() {
                steps += fault
            } else {
                addProcessOrNetworkFault()
            }
            var fault = Array(steps[start...])
            let isOverlapped = overlaps.add(to: &fault, members: members, &machineFaults)
            steps[start...] = fault[...]
            if isSequential {
                // A node that was draining or stopping ends while the cluster settles.
                if isOverlapped { steps += [.startAll, .settle(90_000)] }
                steps += [.startAll, .settle(90_000), .run(1000)]
            } else {
                steps += [.run(time(10...3000))]
            }
        }
        var scenario = Scenario(
            "\(links ? "links" : "random") \(seed)",
            nodes: nodes,
            replicas: replicas,
            workers: workers,
            steps
        )
        shape?.apply(to: &scenario)
        machineFaults.apply(to: &scenario)
        // Decided by a hash of the seed, so that the other random draws do not change.
        if !isPlain, KeyHash.mix(seed).isMultiple(of: 6) {
            scenario.load.hasTenants = true
            // A tenant's flush takes no delay.
            scenario.steps = scenario.steps.map { if case .flushLater = $0 { .flushAll } else { $0 } }
            for place in stride(from: scenario.steps.count, through: 0, by: -4) {
                scenario.steps.insert(.flushOther, at: place)
            }
        }
        if !isPlain, seed % 4 == 1 {
            scenario.load.hasLightNodes = true
            (scenario.load.largeOneIn, scenario.load.valueBytesMax) = (0, 12_000)
        }
        if !isPlain { scenario.drawClientHabits(seed: seed) }
        if !isPlain { scenario.load.aside = AsideLoad.drawn(seed: seed, for: scenario) }
        if scenario.load.aside != nil { operations.switchCacheAside(in: &scenario.steps) }
        if !isPlain {
            let members = machineFaults.members
            TierDraw.apply(to: &scenario, seed: seed, members: members) {
                _ = overlaps.add(to: &$0, members: members, &machineFaults)
            }
        }
        if !isPlain { scenario.drawFullCache(seed: seed) }
        if !isPlain { ReservationDraw.apply(to: &scenario, seed: seed) }
        if !isPlain { FlushDraw.apply(to: &scenario, seed: seed) }
        if !isPlain {
            let draw = KeyHash.mix(seed ^ 0x6166_7465)
            scenario.load.hasSessions = draw.isMultiple(of: 2)
            scenario.load.afterOutage = [.auto, .auto, .auto, .flush, .keep][Int(draw / 2 % 5)]
        }
        if !isPlain { scenario.load.hasCompression = KeyHash.mix(seed ^ 0x6c7a_3420).isMultiple(of: 3) }
        if !isPlain { LocalReadDraw.apply(to: &scenario, seed: seed) }
        if !isPlain { ForgettingDraw.apply(to: &scenario, seed: seed, members: machineFaults.members) }
        if !isPlain { AppStep.draw(into: &scenario, seed: seed) }
        if !isPlain {
            let members = machineFaults.members
            SlowThreadDraw.apply(to: &scenario, seed: seed, members: members) {
                overlaps.add(to: &$0, members: members, &machineFaults)
            }
        }
        if !isPlain { FlushDraw.addClients(to: &scenario, seed: seed) }
        return scenario
    }

    /// One schedule in five of those with equal nodes and no disks fills the memory to 90% before its first fault.
    /// In half of them, absent members wait for room.
    private mutating func drawFullCache(seed: UInt64) {
        guard KeyHash.mix(seed ^ 0x6675_6c6c).isMultiple(of: 5), load.disk == nil, !load.hasLightNodes,
            let start = steps.firstIndex(where: { if case .moveClients = $0 { true } else { false } })
        else { return }
        (load.memoryBytes, load.largeOneIn) = (4 << 20, 0)
        if KeyHash.mix(seed ^ 0x726f_6f6d).isMultiple(of: 2) { roomWaitMilliseconds = 12_000 }
        steps.insert(contentsOf: [.run(400), .fill(percent: 90)], at: start + 1)
        steps += MachineFaults.calm + [.run(400), .readBursts(keysPerGet: 10)]
    }

    /// Half of the seeds have gateways. A quarter have clients that give up and retry elsewhere, and half of those send
    /// long pipelines. Three quarters send pipelines for one key.
    private mutating func drawClientHabits(seed: UInt64) {
        var random = Xoshiro256(seed: seed ^ 0x6761_7465)
        if Bool.random(using: &random) { load.readers = 2 }
        if Int.random(in: 0..<4, using: &random) == 0 {
            load.timeoutMilliseconds = [100, 200, 500, 1000].randomElement(using: &random)
        }
        if Int.random(in: 0..<6, using: &random) == 0 {
            load.writeTimeoutMilliseconds = [100, 300, 1000].randomElement(using: &random)
        }
        if Int.random(in: 0..<6, using: &random) == 0 { (clients, racers) = (5, 4) }
        if Int.random(in: 0..<(load.timeoutMilliseconds == nil ? 8 : 2), using: &random) == 0 {
            load.pipelineCountMax = 60
        }
        if !KeyHash.mix(seed ^ 0x7069_7065).isMultiple(of: 4) { load.keyPipelineOneIn = 60 }
        guard Bool.random(using: &random) else { return }
        gateways = 2
        let milliseconds = UInt64.random(in: 50...3000, using: &random)
        let faults: [Step] = [
            .restartGateways, .pauseGateways(milliseconds), .stopGateways, .hotRestartGateways,
            .delayFeeds(milliseconds),
        ]
        let fault = faults[Int.random(in: faults.indices, using: &random)]
        let places = Array(steps.indices)
        // Half of them directly follow a planned change of a node, if there is one.
        let meetings = places.filter { $0 > 0 && steps[$0 - 1].effect == .plannedChange }
        let choices = !meetings.isEmpty && Bool.random(using: &random) ? meetings : places
        steps.insert(fault, at: choices.randomElement(using: &random) ?? 0)
    }
}
