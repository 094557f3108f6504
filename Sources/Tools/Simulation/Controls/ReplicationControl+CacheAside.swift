import ClusterCore

// Controls of the rules of cache-aside. Each is a scripted race.

extension ReplicationControl {
    private init(
        _ name: String,
        _ rule: WritableKeyPath<ReplicationRules, Bool>,
        _ broken: Invariant,
        _ race: AsideRace
    ) {
        // The pause outlasts the hold-off of the first takeovers.
        let holdOff = race.needsHoldOff ? " asideHoldOff=2000; run 2000" : ""
        let schedule = "nodes=3 replicas=1 clients=0 aside=mixed asideThreads=0\(holdOff); race \(race)"
        self.init(name, NodeRules(.without(rule)), breaks: broken, in: schedule)
    }

    static let cacheAside: [ReplicationControl] = [
        ReplicationControl("dropsOutdatedRefills", \.dropsOutdatedRefills, .freshRows, .lateSet),
        ReplicationControl("outdatedSetsDelete", \.outdatedSetsDelete, .freshRows, .updateBySet),
        ReplicationControl("flushesOutdateRefills", \.flushesOutdateRefills, .freshRows, .flush),
        ReplicationControl("refillsNeedSameService", \.refillsNeedSameService, .freshRows, .newPrimary),
        ReplicationControl("refillsNeedBounds", \.refillsNeedBounds, .freshRows, .missAtReplica),
        ReplicationControl("shortensOverlappedRefills", \.shortensOverlappedRefills, .freshRows, .swappedConnections),
        ReplicationControl("deletesLeaveMissesOpen", \.deletesLeaveMissesOpen, .freshRows, .lentConnection),
        ReplicationControl("doubtsAfterLostMisses", \.doubtsAfterLostMisses, .freshRows, .hotRestart),
        ReplicationControl("keepsMissesUntilAnswered", \.keepsMissesUntilAnswered, .freshRows, .retry),
        ReplicationControl("recognizesRepeatedRefills", \.recognizesRepeatedRefills, .freshRows, .lostReply),
        ReplicationControl("readsAwaitRefills", \.readsAwaitRefills, .noStampede, .crowd),
        ReplicationControl("requestsEndWaits", \.requestsEndWaits, .noNeedlessWait, .nextRequest),
        ReplicationControl("ownMissesSkipWaits", \.ownMissesSkipWaits, .noNeedlessWait, .ownMiss),
        ReplicationControl("closesEndRefills", \.closesEndRefills, .noNeedlessWait, .closedRefiller),
        ReplicationControl("stopsFutileWaits", \.stopsFutileWaits, .noNeedlessWait, .neverRefilled),
        ReplicationControl("budgetsWaits", \.budgetsWaits, .noNeedlessWait, .absentRows),
        ReplicationControl("waitersKeepBounds", \.waitersKeepBounds, .freshRows, .earlyWaiter),
        ReplicationControl("checksTakenMisses", \.checksTakenMisses, .freshRows, .takenMiss),
        ReplicationControl("shortensRacedRefills", \.shortensRacedRefills, .freshRows, .takenIdleMiss),
        ReplicationControl("limitsRacesPerKey", \.limitsRacesPerKey, .noStampede, .racingPool),
        ReplicationControl("recognizesDoubleChecks", \.recognizesDoubleChecks, .noStampede, .doubleCheck),
        ReplicationControl("holdsOff", \.holdsOff, .freshRows, .earlyLoad),
        ReplicationControl("holdOffsResistTouches", \.holdOffsResistTouches, .freshRows, .earlyLoadTouched),
        ReplicationControl("holdsOffAfterTakeover", \.holdsOffAfterTakeover, .freshRows, .earlyLoadAtNewPrimary),
        ReplicationControl("shortensSetsAfterRefills", \.shortensSetsAfterRefills, .freshRows, .lentForSet),
    ]
}
