import ClusterCore

// Scripts and exact checks need a certain cluster. One random schedule in twelve begins with such a cluster and its steps.

extension Scenario {
    private static let openingOneIn: UInt64 = 12

    /// Successive seeds that have an opening take them in turn.
    static func opening(seed: UInt64) -> Scenario? {
        guard seed.isMultiple(of: openingOneIn) else { return LocalReadDraw.opening(seed: seed) }
        var random = Xoshiro256(seed: seed ^ 0x6f70_656e)
        let texts = openings(using: &random)
        do throws(ScheduleError) {
            return try Schedule(texts[Int(seed / openingOneIn % UInt64(texts.count))]).scenario
        } catch {
            preconditionFailure("the opening of seed \(seed) is no schedule: \(error)")
        }
    }

    private static func openings(using random: inout Xoshiro256) -> [String] {
        func pick<Value>(_ values: [Value]) -> Value { values[Int.random(in: values.indices, using: &random)] }
        let (node, gateways) = (pick(["n1", "n2", "n3"]), pick([0, 2]))
        let (three, settle) = ("nodes=3 pauses=60", "settle 60000")
        let diskRace = pick([DiskRace.stall, .slowRead, .unreadableGet, .unreadableReplace, .lostWrite])
        let nearRace = pick([NearRace.emptied, .newEpoch, .comparison, .expiry, .herd, .failover])
        let newest = ClusterVersion.newest
        let roll = (1...3).map {
            "stop n\($0); awaitEnd n\($0) 20000; install n\($0) \(newest); start n\($0); \(settle)"
        }
        return [
            """
            \(three) gateways=\(gateways) aside=mixed asideThreads=0 asideWindow=3000; run 1500; \
            race \(pick(AsideRace.allCases.filter { !$0.needsHoldOff })); referenceLoad 300
            """,
            "\(three) values=600 disk=32 diskAfter=100; diskRace \(diskRace)",
            "\(three) gateways=\(gateways) sessions=true; outageRace \(pick(OutageRace.allCases))",
            "nodes=3 clients=1 gateways=2; nearRace \(nearRace)",
            """
            \(three) workers=\(pick([4, 16])) gateways=\(gateways); beginStrict; visit 20; restart \(node); \
            awaitSuccessor \(node) 20000; visit 200; \(settle); checkVisits; endStrict
            """,
            "\(three); crash n2; crash n3; run 4000; expectNoLease n1; form n1; awaitService 15000; run 1000",
            "nodes=5 replicas=2 pauses=60; crash n2; powerLoss n4; run 8000; releaseBrake n1; settle 20000",
            """
            \(three) seeds=1 orderedIDs=true; run 8000; allowSecondCluster; partition n1 | n2 n3; wipe n1; start n1; \
            run 2500; moveClients; run 1000; heal; settle 20000
            """,
            """
            \(three) gateways=2; addCluster 2; run 3000; setGatewaySeeds n4 n1 n2; restartGateways; run 1000; \
            setGatewaySeeds n1 n2 n3; restartGateways; removeClones
            """,
            """
            nodes=2 partition=available pauses=60; moveClients n2; run 200; partition n1 | n2; run 6000; heal; settle 20000; \
            expectContinued n2; partition n1 | n2; run 6000; heal; awaitReport n1 5000; pause n2; moveClients n1; run 6000; \
            resume n2; settle 20000; moveClients
            """,
            """
            \(three) program=6 finalizeDelay=1000; holdUpgrade n1; \(roll.joined(separator: "; ")); resumeUpgrade \(node); \
            awaitVersion \(newest) 5000; setReplicas 2 n1 n2 n3; awaitReplicas 2 5000; keepLeases 500
            """,
            """
            \(three) gateways=\(gateways); stopWrites; run 100; beginTimes; pause \(node); run 1500; endReadTimes 100; endTimes 1000; \
            resume \(node); run 500; \(settle); expectFenced \(node); compareReadItems \(node); compareSurplus \(node); \
            compareFrequencies
            """,
            """
            \(three) clients=24 keys=1000 values=4000 buffers=65536 bandwidth=2000000; bearLoad 500; compareReplicas; \
            crash \(node); run 1000; start \(node); watchResync 1000
            """,
            """
            \(three) clients=4 memory=2097152 disk=192 diskRegion=262144 diskBuffer=524288; burst 2400 16000; run 500; \
            powerLoss \(node); run 1000; start \(node); \(settle); expectRecovered \(node); checkBursts
            """,
            "nodes=\(pick([3, 5])) gateways=\(gateways) \(sickCluster); \(quarantine(node, pick(Sickness.quarantined)))",
            reservedItems(through: pick(reservationChanges).steps),
            "nodes=5 pauses=60 gateways=\(gateways); linkRace \(pick(LinkRace.allCases))",
            "nodes=4 pauses=60 fillDelay=10000; powerLoss \(node); awaitVoters 3 5000 \(node); keepVoters 1000; awaitRing 4 0;"
                + " awaitMembers 4 0",
            "nodes=4 \(sickCluster); sicken n4 stutter; awaitQuarantine 10000 n4; drainSick n4 \(node); heal",
        ]
    }
}
