import ClusterCore
import Membership

// A step of a scenario as text, and back.

extension Scenario.Step {
    /// The first word of a step.
    enum Verb: String, CaseIterable {
        case run, settle, start, addNode, loseZone, crash, powerLoss, pause, resume, partition, cut, reset, heal
        case drain, undrain, forget, form, releaseBrake, stop, awaitEnd, flushAll, flushOther, loss, lossOfAll, slow
        case late, beginStrict, endStrict, flushLater, beginTimes, endTimes, endReadTimes, stopWrites, visit
        case checkVisits, compareSurplus, restartGateways, pauseGateways, stopGateways, hotRestartGateways
        case setGatewaySeeds, delayFeeds, addCluster, restart, awaitSuccessor, saveOnStop, loseSavedStore, startAll
        case limitSavedStore, clientLoss
        case cutGateways, slewGateways, localRace, pauseRace
        case reserve, flood, checkReservations
        case app
        case flushPrefix, clientFlush, awaitSweep
        case awaitVoters, keepVoters, awaitRing, awaitMembers
        case sicken, awaitQuarantine, drainSick, expectLatency, linkRace
        case slowThread, awaitWrites, awaitReport
        case removeClones, allowSecondCluster, wipe, backUp, restore, clone, replaceMachine, freeze, expectNoLease
        case expectFenced, expectContinued, finalize, holdUpgrade, resumeUpgrade, cloneApart, setSeeds, moveClients
        case awaitService, keepLeases, bearLoad, watchResync, compareReplicas, compareReadItems, compareFrequencies
        case slowDisk, setClock, slewClock, install, setReplicas, setPartition, setFenceDelay, awaitVersion
        case awaitReplicas, cacheAsideOn, cacheAsideOff, race, referenceLoad, breakDisk, backUpDisk, restoreDisk
        case copyDisk, burst, readBursts, checkBursts, expectRecovered, outageRace, nearRace, diskRace
        case swapAddresses, awaitReady, retire, storeBatch, deleteBatch, checkBatch, fill
    }

    /// The step as a schedule names it.
    var text: String {
        func name(_ node: Int) -> String { "n\(node + 1)" }
        func names(_ nodes: [Int]) -> String { nodes.map(name).joined(separator: " ") }
        return switch self {
        case .run(let milliseconds): "run \(milliseconds)"
        case .settle(let limit): "settle \(limit)"
        case .start(let node): "start \(name(node))"
        case .addNode: "addNode"
        case .loseZone(let zone): "loseZone \(zone)"
        case .crash(let node): "crash \(name(node))"
        case .powerLoss(let node): "powerLoss \(name(node))"
        case .pause(let node): "pause \(name(node))"
        case .resume(let node): "resume \(name(node))"
        case .partition(let left, let right): "partition \(names(left)) | \(names(right))"
        case .cut(let from, let to): "cut \(name(from)) \(name(to))"
        case .reset(let left, let right): "reset \(name(left)) \(name(right))"
        case .heal: "heal"
        case .drain(let node): "drain \(name(node))"
        case .undrain(let node): "undrain \(name(node))"
        case .forget(let node, let asked): "forget \(name(node)) \(name(asked))"
        case .form(let asked): "form \(name(asked))"
        case .resumeRebalancing(let asked): "releaseBrake \(name(asked))"
        case .stop(let node): "stop \(name(node))"
        case .awaitEnd(let node, let limit): "awaitEnd \(name(node)) \(limit)"
        case .awaitReady(let node, let limit): "awaitReady \(name(node)) \(limit)"
        case .awaitVoters(let count, let limit, let nodes):
            (["awaitVoters \(count) \(limit)"] + nodes.map(name)).joined(separator: " ")
        case .keepVoters(let milliseconds): "keepVoters \(milliseconds)"
        case .awaitRing(let count, let limit): "awaitRing \(count) \(limit)"
        case .awaitMembers(let count, let limit): "awaitMembers \(count) \(limit)"
        case .retire(let node): "retire \(name(node))"
        case .storeBatch(let count): "storeBatch \(count)"
        case .deleteBatch(let timeout): "deleteBatch \(timeout)"
        case .checkBatch: "checkBatch"
        case .fill(let percent): "fill \(percent)"
        case .flushAll: "flushAll"
        case .flushOther: "flushOther"
        case .reserve(let all): (["reserve"] + all.list.map { "\($0.name) \($0.permille / 10)" }).joined(separator: " ")
        case .flood(let percent): "flood \(percent)"
        case .checkReservations: "checkReservations"
        case .app(let step): "app " + step.text
        case .flushPrefix(let flush): "flushPrefix " + flush.words.joined(separator: " ")
        case .clientFlush(let prefixes): "clientFlush " + prefixes.joined(separator: " ")
        case .awaitSweep(let limit): "awaitSweep \(limit)"
        case .loss(let thousandths): "loss \(thousandths)"
        case .lossOfAll(let thousandths): "lossOfAll \(thousandths)"
        case .clientLoss(let thousandths): "clientLoss \(thousandths)"
        case .slow: "slow"
        case .late(let milliseconds): "late \(milliseconds)"
        case .beginStrict: "beginStrict"
        case .endStrict: "endStrict"
        case .flushLater(let seconds): "flushLater \(seconds)"
        case .beginTimes: "beginTimes"
        case .endTimes(let limit): "endTimes \(limit)"
        case .endReadTimes(let limit): "endReadTimes \(limit)"
        case .stopWrites: "stopWrites"
        case .visit(let milliseconds): "visit \(milliseconds)"
        case .checkVisits: "checkVisits"
        case .compareSurplus(let node): "compareSurplus \(name(node))"
        case .restartGateways: "restartGateways"
        case .pauseGateways(let milliseconds): "pauseGateways \(milliseconds)"
        case .stopGateways: "stopGateways"
        case .hotRestartGateways: "hotRestartGateways"
        case .setGatewaySeeds(let nodes): (["setGatewaySeeds"] + nodes.map(name)).joined(separator: " ")
        case .delayFeeds(let milliseconds): "delayFeeds \(milliseconds)"
        case .swapAddresses(let left, let right): "swapAddresses \(name(left)) \(name(right))"
        case .addCluster(let count): "addCluster \(count)"
        case .restart(let node): "restart \(name(node))"
        case .awaitSuccessor(let node, let limit): "awaitSuccessor \(name(node)) \(limit)"
        case .awaitReport(let node, let limit): "awaitReport \(name(node)) \(limit)"
        case .saveOnStop: "saveOnStop"
        case .loseSavedStore(let node): "loseSavedStore \(name(node))"
        case .limitSavedStore(let node, let percent): "limitSavedStore \(name(node)) \(percent)"
        case .startAll: "startAll"
        case .removeClones: "removeClones"
        case .allowSecondCluster: "allowSecondCluster"
        case .wipe(let node): "wipe \(name(node))"
        case .backUp(let node): "backUp \(name(node))"
        case .restore(let node): "restore \(name(node))"
        case .clone(let node): "clone \(name(node))"
        case .replaceMachine(let node): "replaceMachine \(name(node))"
        case .freeze(let node): "freeze \(name(node))"
        case .expectNoLease(let node): "expectNoLease \(name(node))"
        case .expectContinued(let node): "expectContinued \(name(node))"
        case .finalize(let node): "finalize \(name(node))"
        case .holdUpgrade(let node): "holdUpgrade \(name(node))"
        case .resumeUpgrade(let node): "resumeUpgrade \(name(node))"
        case .cloneApart(let nodes): (["cloneApart"] + nodes.map(name)).joined(separator: " ")
        case .setSeeds(let nodes): (["setSeeds"] + nodes.map(name)).joined(separator: " ")
        case .expectFenced(let nodes): (["expectFenced"] + nodes.map(name)).joined(separator: " ")
        case .moveClients(let nodes): (["moveClients"] + nodes.map(name)).joined(separator: " ")
        case .awaitService(let milliseconds): "awaitService \(milliseconds)"
        case .keepLeases(let milliseconds): "keepLeases \(milliseconds)"
        case .bearLoad(let milliseconds): "bearLoad \(milliseconds)"
        case .watchResync(let milliseconds): "watchResync \(milliseconds)"
        case .compareReplicas: "compareReplicas"
        case .compareReadItems(let node): "compareReadItems \(name(node))"
        case .compareFrequencies: "compareFrequencies"
        case .slowDisk(let milliseconds, let nodes): "slowDisk \(milliseconds) \(names(nodes))"
        case .slowThread(let milliseconds, let nodes): "slowThread \(milliseconds) \(names(nodes))"
        case .awaitWrites(let limit): "awaitWrites \(limit)"
        case .setClock(let node, let error): "setClock \(name(node)) \(error)"
        case .slewClock(let node, let thousandths): "slewClock \(name(node)) \(thousandths)"
        case .install(let node, let program): "install \(name(node)) \(program)"
        case .setReplicas(let replicas, let nodes): "setReplicas \(replicas) \(names(nodes))"
        case .setPartition(let policy, let nodes): "setPartition \(policy.rawValue) \(names(nodes))"
        case .setFenceDelay(let milliseconds, let nodes): "setFenceDelay \(milliseconds) \(names(nodes))"
        case .awaitVersion(let version, let limit): "awaitVersion \(version) \(limit)"
        case .awaitReplicas(let replicas, let limit): "awaitReplicas \(replicas) \(limit)"
        case .setCacheAside(let isOn): isOn ? "cacheAsideOn" : "cacheAsideOff"
        case .race(let race): "race \(race)"
        case .referenceLoad(let reads): "referenceLoad \(reads)"
        case .breakDisk(let fault, let milliseconds, let nodes): "breakDisk \(fault) \(milliseconds) \(names(nodes))"
        case .backUpDisk(let node): "backUpDisk \(name(node))"
        case .restoreDisk(let node): "restoreDisk \(name(node))"
        case .copyDisk(let source, let node): "copyDisk \(name(source)) \(name(node))"
        case .burst(let count, let valueBytes): "burst \(count) \(valueBytes)"
        case .readBursts(let keys): "readBursts \(keys)"
        case .checkBursts: "checkBursts"
        case .sicken(let node, let sickness): "sicken \(name(node)) \(sickness)"
        case .awaitQuarantine(let limit, let nodes):
            (["awaitQuarantine \(limit)"] + nodes.map(name)).joined(separator: " ")
        case .drainSick(let node, let asked): "drainSick \(name(node)) \(name(asked))"
        case .expectLatency(let milliseconds, let limit): "expectLatency \(milliseconds) \(limit)"
        case .expectRecovered(let node): "expectRecovered \(name(node))"
        case .diskRace(let race): "diskRace \(race)"
        case .linkRace(let race): "linkRace \(race)"
        case .outageRace(let race): "outageRace \(race)"
        case .nearRace(let race): "nearRace \(race)"
        case .localRace(let race): "localRace \(race)"
        case .pauseRace(let race, let milliseconds): "pauseRace \(race) \(milliseconds)"
        case .cutGateways(let milliseconds): "cutGateways \(milliseconds)"
        case .slewGateways(let thousandths): "slewGateways \(thousandths)"
        }
    }

    init(_ words: inout Words) throws(ScheduleError) {
        let verb = try words.next("a step")
        switch Verb(rawValue: String(verb)) {
        case .run: self = .run(try words.number("a time"))
        case .settle: self = .settle(try words.number("a time"))
        case .start: self = .start(try words.node())
        case .addNode: self = .addNode
        case .loseZone: self = .loseZone(Int(try words.number("a zone", in: 0...63)))
        case .crash: self = .crash(try words.node())
        case .powerLoss: self = .powerLoss(try words.node())
        case .pause: self = .pause(try words.node())
        case .resume: self = .resume(try words.node())
        case .partition: self = .partition(try words.nodes(until: "|"), try words.nodes())
        case .cut: self = .cut(from: try words.node(), to: try words.node())
        case .reset: self = .reset(try words.node(), try words.node())
        case .heal: self = .heal
        case .drain: self = .drain(try words.node())
        case .undrain: self = .undrain(try words.node())
        case .forget: self = .forget(try words.node(), at: try words.node())
        case .form: self = .form(at: try words.node())
        case .releaseBrake: self = .resumeRebalancing(at: try words.node())
        case .stop: self = .stop(try words.node())
        case .awaitEnd: self = .awaitEnd(try words.node(), try words.number("a time"))
        case .awaitReady: self = .awaitReady(try words.node(), try words.number("a time"))
        case .awaitVoters:
            let count = Int(try words.number("a number of voters", in: 1...5))
            self = .awaitVoters(count, try words.number("a time"), without: try words.nodes())
        case .keepVoters: self = .keepVoters(try words.number("a time"))
        case .awaitMembers:
            self = .awaitMembers(Int(try words.number("a number of nodes", in: 1...1000)), try words.number("a time"))
        case .awaitRing:
            self = .awaitRing(Int(try words.number("a number of nodes", in: 1...1000)), try words.number("a time"))
        case .retire: self = .retire(try words.node())
        case .storeBatch: self = .storeBatch(Int(try words.number("a number of items", in: 1...100_000)))
        case .deleteBatch: self = .deleteBatch(timeout: UInt64(try words.number("a time", in: 100...10_000)))
        case .checkBatch: self = .checkBatch
        case .fill: self = .fill(percent: Int(try words.number("a percentage", in: 1...100)))
        case .flushAll: self = .flushAll
        case .flushOther: self = .flushOther
        case .flushPrefix: self = .flushPrefix(try words.flush())
        case .clientFlush: self = .clientFlush(try words.flush().words)
        case .awaitSweep: self = .awaitSweep(try words.number("a time"))
        case .loss: self = .loss(try words.number("a number of thousandths"))
        case .lossOfAll: self = .lossOfAll(try words.number("a number of thousandths"))
        case .clientLoss: self = .clientLoss(try words.number("a number of thousandths"))
        case .slow: self = .slow
        case .late: self = .late(try words.number("a time"))
        case .beginStrict: self = .beginStrict
        case .endStrict: self = .endStrict
        case .flushLater: self = .flushLater(try words.number("a number of seconds"))
        case .beginTimes: self = .beginTimes
        case .endTimes: self = .endTimes(try words.number("a time"))
        case .endReadTimes: self = .endReadTimes(try words.number("a time"))
        case .stopWrites: self = .stopWrites
        case .visit: self = .visit(try words.number("a time"))
        case .checkVisits: self = .checkVisits
        case .compareSurplus: self = .compareSurplus(try words.node())
        case .restartGateways: self = .restartGateways
        case .pauseGateways: self = .pauseGateways(try words.number("a time"))
        case .stopGateways: self = .stopGateways
        case .hotRestartGateways: self = .hotRestartGateways
        case .setGatewaySeeds: self = .setGatewaySeeds(try words.nodes())
        case .delayFeeds: self = .delayFeeds(try words.number("a time"))
        case .swapAddresses: self = .swapAddresses(try words.node(), try words.node())
        case .addCluster: self = .addCluster(Int(try words.number("a number of nodes", in: 1...8)))
        case .restart: self = .restart(try words.node())
        case .awaitSuccessor: self = .awaitSuccessor(try words.node(), try words.number("a time"))
        case .awaitReport: self = .awaitReport(try words.node(), try words.number("a time"))
        case .saveOnStop: self = .saveOnStop
        case .loseSavedStore: self = .loseSavedStore(try words.node())
        case .limitSavedStore:
            self = .limitSavedStore(try words.node(), percent: Int(try words.number("a percentage", in: 0...100)))
        case .startAll: self = .startAll
        case .removeClones: self = .removeClones
        case .allowSecondCluster: self = .allowSecondCluster
        case .wipe: self = .wipe(try words.node())
        case .backUp: self = .backUp(try words.node())
        case .restore: self = .restore(try words.node())
        case .clone: self = .clone(try words.node())
        case .replaceMachine: self = .replaceMachine(try words.node())
        case .freeze: self = .freeze(try words.node())
        case .expectNoLease: self = .expectNoLease(try words.node())
        case .expectFenced: self = .expectFenced(try words.nodes())
        case .expectContinued: self = .expectContinued(try words.node())
        case .finalize: self = .finalize(at: try words.node())
        case .holdUpgrade: self = .holdUpgrade(at: try words.node())
        case .resumeUpgrade: self = .resumeUpgrade(at: try words.node())
        case .cloneApart: self = .cloneApart(try words.nodes())
        case .setSeeds: self = .setSeeds(try words.nodes())
        case .moveClients: self = .moveClients(try words.nodes())
        case .awaitService: self = .awaitService(try words.number("a time"))
        case .keepLeases: self = .keepLeases(try words.number("a time"))
        case .bearLoad: self = .bearLoad(try words.number("a time"))
        case .watchResync: self = .watchResync(try words.number("a time"))
        case .reserve: self = try .reserve(parsing: &words)
        case .flood: self = .flood(percent: Int(try words.number("a percentage", in: 1...1000)))
        case .checkReservations: self = .checkReservations
        case .app: self = .app(try AppStep(&words))
        case .compareReplicas: self = .compareReplicas
        case .compareReadItems: self = .compareReadItems(try words.node())
        case .compareFrequencies: self = .compareFrequencies
        case .slowThread: self = .slowThread(UInt64(try words.number("a time", in: 1...600_000)), try words.nodes())
        case .awaitWrites: self = .awaitWrites(try words.number("a time"))
        case .slowDisk: self = .slowDisk(try words.number("a time"), try words.nodes())
        case .setClock:
            let limit = MachineClock.errorMillisecondsMax
            self = .setClock(try words.node(), try words.number("a time", in: -limit...limit))
        case .slewClock:
            let limit = MachineClock.slewThousandthsMax
            self = .slewClock(try words.node(), try words.number("a number of thousandths", in: -limit...limit))
        case .install: self = .install(try words.node(), try words.version())
        case .setReplicas: self = .setReplicas(try words.replicas(), try words.nodes())
        case .setPartition: self = .setPartition(try words.policy(), try words.nodes())
        case .setFenceDelay:
            let range = ClusterSettings.fenceDelayMillisecondsRange
            let milliseconds = try words.number("a time", in: Int64(range.lowerBound)...Int64(range.upperBound))
            self = .setFenceDelay(UInt64(milliseconds), try words.nodes())
        case .awaitVersion: self = .awaitVersion(try words.version(), try words.number("a time"))
        case .awaitReplicas: self = .awaitReplicas(try words.replicas(), try words.number("a time"))
        case .cacheAsideOn: self = .setCacheAside(true)
        case .cacheAsideOff: self = .setCacheAside(false)
        case .race: self = .race(try words.choice("race"))
        case .referenceLoad: self = .referenceLoad(UInt64(try words.number("a number of reads", in: 1...10_000_000)))
        case .breakDisk:
            self = .breakDisk(try words.choice("disk fault"), try words.number("a time"), try words.nodes())
        case .backUpDisk: self = .backUpDisk(try words.node())
        case .restoreDisk: self = .restoreDisk(try words.node())
        case .copyDisk: self = .copyDisk(from: try words.node(), to: try words.node())
        case .burst:
            let count = Int(try words.number("a number of items", in: 1...1_000_000))
            self = .burst(count, valueBytes: Int(try words.number("a number of bytes", in: 16...1_000_000)))
        case .readBursts: self = .readBursts(keysPerGet: Int(try words.number("a number of keys", in: 1...10_000)))
        case .checkBursts: self = .checkBursts
        case .sicken: self = .sicken(try words.node(), try words.choice("sickness"))
        case .drainSick: self = .drainSick(try words.node(), asked: try words.node())
        case .awaitQuarantine: self = .awaitQuarantine(try words.number("a time"), try words.nodes())
        case .expectLatency: self = .expectLatency(try words.number("a time"), limit: try words.number("a time"))
        case .expectRecovered: self = .expectRecovered(try words.node())
        case .linkRace: self = .linkRace(try words.choice("race"))
        case .outageRace: self = .outageRace(try words.choice("race"))
        case .nearRace: self = .nearRace(try words.choice("race"))
        case .localRace: self = .localRace(try words.choice("race"))
        case .pauseRace: self = .pauseRace(try words.choice("race"), try words.number("a time"))
        case .cutGateways: self = .cutGateways(try words.number("a time"))
        case .slewGateways:
            let limit = MachineClock.slewThousandthsMax
            self = .slewGateways(try words.number("a number of thousandths", in: -limit...limit))
        case .diskRace: self = .diskRace(try words.choice("race"))
        case nil: throw ScheduleError("there is no step '\(verb)'")
        }
    }

    /// The nodes that the step refers to.
    var nodes: [Int] {
        switch self {
        case .start(let node), .crash(let node), .powerLoss(let node), .pause(let node), .resume(let node),
            .drain(let node), .undrain(let node), .form(let node), .resumeRebalancing(let node), .stop(let node),
            .awaitEnd(let node, _), .wipe(let node), .backUp(let node), .restore(let node), .clone(let node),
            .replaceMachine(let node), .freeze(let node), .expectNoLease(let node), .expectContinued(let node),
            .compareReadItems(let node), .compareSurplus(let node),
            .finalize(let node), .holdUpgrade(let node), .resumeUpgrade(let node), .setClock(let node, _),
            .slewClock(let node, _), .install(let node, _), .restart(let node), .awaitSuccessor(let node, _),
            .awaitReport(let node, _),
            .loseSavedStore(let node), .backUpDisk(let node), .restoreDisk(let node), .expectRecovered(let node):
            [node]
        case .partition(let left, let right): left + right
        case .awaitVoters(_, _, let nodes): nodes
        case .keepVoters, .awaitRing, .awaitMembers: []
        case .reserve, .flood, .checkReservations: []
        case .app(let step): step.nodes
        case .flushPrefix, .clientFlush, .awaitSweep: []
        case .cloneApart(let nodes), .setSeeds(let nodes), .moveClients(let nodes), .slowDisk(_, let nodes),
            .setReplicas(_, let nodes), .setPartition(_, let nodes), .setFenceDelay(_, let nodes),
            .expectFenced(let nodes), .setGatewaySeeds(let nodes), .breakDisk(_, _, let nodes):
            nodes
        case .limitSavedStore(let node, _), .sicken(let node, _), .awaitReady(let node, _), .retire(let node): [node]
        case .drainSick(let node, let asked): [node, asked]
        case .awaitQuarantine(_, let nodes), .slowThread(_, let nodes): nodes
        case .awaitWrites: []
        case .expectLatency, .storeBatch, .deleteBatch, .checkBatch, .fill: []
        case .cut(let left, let right), .reset(let left, let right), .forget(let left, let right),
            .copyDisk(let left, let right), .swapAddresses(let left, let right):
            [left, right]
        case .run, .settle, .addNode, .heal, .loseZone, .flushAll, .flushOther, .flushLater, .loss, .lossOfAll, .slow,
            .late, .clientLoss, .linkRace,
            .beginStrict,
            .endStrict, .beginTimes, .endTimes, .startAll, .removeClones, .allowSecondCluster, .awaitService,
            .keepLeases, .awaitVersion, .awaitReplicas, .bearLoad, .watchResync, .compareReplicas,
            .compareFrequencies, .saveOnStop, .endReadTimes, .stopWrites, .restartGateways, .pauseGateways, .visit,
            .checkVisits, .stopGateways, .hotRestartGateways, .delayFeeds, .addCluster, .setCacheAside, .race,
            .referenceLoad, .burst, .readBursts, .checkBursts, .diskRace, .nearRace, .outageRace, .localRace,
            .pauseRace,
            .cutGateways, .slewGateways:
            []
        }
    }

    var needsApplications: Bool {
        switch self {
        case .setCacheAside, .race, .referenceLoad: true
        default: false
        }
    }

    var needsDisks: Bool {
        switch self {
        case .breakDisk, .backUpDisk, .restoreDisk, .copyDisk, .expectRecovered, .diskRace: true
        default: false
        }
    }

    /// What a step does to the cluster. All but the first case end a calm period.
    enum Effect {
        /// A start is a planned change only if its node was down, which `World.start` notes.
        case none
        /// It belongs to a fault or a change, or alters a setting.
        case auxiliary
        case plannedChange
        /// `World` notes in its `FaultScope` whom the fault affects.
        case fault
        /// It can affect any request.
        case generalFault
    }

    var effect: Effect {
        switch self {
        case .run, .settle, .start, .startAll, .heal, .beginStrict, .endStrict, .beginTimes, .endTimes, .flushOther,
            .setCacheAside, .race, .referenceLoad, .flushAll, .flushLater, .endReadTimes, .stopWrites, .visit,
            .checkVisits, .saveOnStop, .backUp, .backUpDisk, .setSeeds, .setGatewaySeeds, .moveClients, .awaitService,
            .keepLeases, .expectFenced, .expectContinued, .expectRecovered, .compareReplicas, .compareReadItems,
            .compareSurplus, .compareFrequencies, .burst, .readBursts, .checkBursts, .fill, .storeBatch, .deleteBatch,
            .checkBatch:
            .none
        case .resume, .undrain, .forget, .resumeRebalancing, .awaitEnd, .awaitReady, .awaitSuccessor, .loseSavedStore,
            .limitSavedStore, .removeClones, .install, .finalize, .holdUpgrade, .resumeUpgrade, .setReplicas,
            .setPartition, .setFenceDelay, .expectNoLease, .watchResync, .awaitVersion, .awaitReplicas,
            .awaitQuarantine, .awaitReport, .drainSick, .expectLatency:
            .auxiliary
        case .awaitVoters, .keepVoters, .awaitRing, .awaitMembers, .awaitWrites: .none
        case .reserve, .flood, .checkReservations: .none
        case .app: .none
        case .flushPrefix, .clientFlush, .awaitSweep: .none
        case .addNode, .drain, .stop, .restart, .stopGateways, .hotRestartGateways: .plannedChange
        case .crash, .powerLoss, .loseZone, .pause, .freeze, .partition, .cut, .reset, .retire, .restartGateways,
            .pauseGateways, .delayFeeds, .addCluster, .swapAddresses, .wipe, .restore, .clone, .cloneApart,
            .replaceMachine, .slowDisk, .setClock, .slewClock, .breakDisk, .restoreDisk, .copyDisk, .sicken,
            .cutGateways, .slewGateways, .slowThread:
            .fault
        case .loss, .lossOfAll, .clientLoss, .slow, .late, .form, .allowSecondCluster, .bearLoad, .diskRace, .nearRace,
            .linkRace,
            .outageRace, .localRace, .pauseRace:
            .generalFault
        }
    }

    var isFault: Bool { effect == .fault || effect == .generalFault }

    /// How many machines the step adds.
    var addedNodeCount: Int {
        switch self {
        case .addNode, .clone: 1
        case .cloneApart(let originals): originals.count
        case .addCluster(let count): count
        default: 0
        }
    }
}
