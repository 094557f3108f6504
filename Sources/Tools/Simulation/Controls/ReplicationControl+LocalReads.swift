import ClusterCore

extension ReplicationControl {
    private init(
        _ name: String,
        _ rule: WritableKeyPath<ReplicationRules, Bool>,
        breaks invariant: Invariant,
        in race: LocalRace,
        options: String = ""
    ) {
        let schedule = "nodes=3 clients=0 gateways=2 localReads=true \(options); localRace \(race)"
        self.init(name, NodeRules(.without(rule)), breaks: invariant, in: schedule)
    }

    static let localReads: [ReplicationControl] = [
        ReplicationControl(
            "writesRevokeNodesGrants",
            NodeRules(.without(\.writesRevokeGrants)),
            breaks: .nothingStale,
            in: "nodes=3 clients=12 readers=8 nodeLocalReads=true; run 1000"
        ),
        ReplicationControl(
            "readLeasesNeedTrustedClock",
            NodeRules(.without(\.readLeasesNeedTrustedClock)),
            breaks: .nothingStale,
            in: PauseRace.schedule(.untrusted, [(.replica, 300), (.gateway, 80)])
        ),
        .init("writesRevokeGrants", \.writesRevokeGrants, breaks: .nothingStale, in: .write),
        .init("writesRevokeFetchesAhead", \.writesRevokeGrants, breaks: .nothingStale, in: .fetchedAhead),
        .init("writesAwaitHolders", \.writesAwaitHolders, breaks: .nothingStale, in: .cutOff),
        .init("confirmationsEndWaits", \.confirmationsEndWaits, breaks: .promptWrites, in: .write),
        .init("localReadsNeedLease", \.localReadsNeedLease, breaks: .nothingStale, in: .cutOff),
        .init("leasesAllowClockRates", \.leasesAllowClockRates, breaks: .nothingStale, in: .slewed),
        .init("leasesFollowWallClock", \.leasesFollowWallClock, breaks: .nothingStale, in: .frozen),
        .init("leasesCarryRevocations", \.leasesCarryRevocations, breaks: .nothingStale, in: .idle),
        .init("leasesNeedServingLease", \.leasesNeedServingLease, breaks: .nothingStale, in: .isolated),
        .init("newLinksEndGrants", \.newLinksEndGrants, breaks: .nothingStale, in: .newLink),
        .init("grantsExpire", \.grantsExpire, breaks: .nothingStale, in: .oldGrant),
        .init("grantsEndWithItems", \.grantsEndWithItems, breaks: .nothingStale, in: .expiry),
        .init("grantsNeedReplicas", \.grantsNeedReplicas, breaks: .rightReplies, in: .unreplicated),
        .init("grantsSpareStaleItems", \.grantsSpareStaleItems, breaks: .rightReplies, in: .staleItem),
        .init(
            "grantsSpareCacheAsideMisses",
            \.grantsSpareCacheAsideMisses,
            breaks: .rightReplies,
            in: .asideMiss,
            options: "aside=dedicated asideThreads=0"
        ),
        .init("grantsSpareDelayedFlushes", \.grantsSpareDelayedFlushes, breaks: .nothingStale, in: .delayedFlush),
        .init("grantsNeedStableKeys", \.grantsNeedStableKeys, breaks: .noNeedlessWait, in: .session),
        .init("firstReadsSpareWrittenKeys", \.firstReadsSpareWrittenKeys, breaks: .noNeedlessWait, in: .session),
        .init("writesSpareTheirHolder", \.writesSpareTheirHolder, breaks: .noNeedlessWait, in: .ownWrite),
        .init("holdersDropBeforeWrites", \.holdersDropBeforeWrites, breaks: .nothingStale, in: .ownAppend),
        .init("writesOutdateGrantRequests", \.writesOutdateGrantRequests, breaks: .nothingStale, in: .lateGrant),
        .init("holdersKeepOnlyLastWrite", \.holdersKeepOnlyLastWrite, breaks: .nothingStale, in: .pipelinedWrites),
        .init("keptWritesStayGranted", \.keptWritesStayGranted, breaks: .nothingStale, in: .keptWrite),
        .init("writesAwaitEarlierWriters", \.writesAwaitEarlierWriters, breaks: .nothingStale, in: .sharedWrite),
        .init("revocationsJoinEarlierOnes", \.revocationsJoinEarlierOnes, breaks: .nothingStale, in: .secondWrite),
        .init(
            "keptWritesSpareCacheAside",
            \.keptWritesSpareCacheAside,
            breaks: .rightReplies,
            in: .asideDelete,
            options: "aside=dedicated asideThreads=0"
        ),
        .init("missesRevokeGrants", \.missesRevokeGrants, breaks: .nothingStale, in: .evicted),
        .init("flushesRevokeGrants", \.flushesRevokeGrants, breaks: .nothingStale, in: .flush),
        .init("handoffsRevokeGrants", \.handoffsRevokeGrants, breaks: .nothingStale, in: .drain),
        .init("lossesRevokeGrants", \.lossesRevokeGrants, breaks: .nothingStale, in: .fenced),
        .init(
            "generationsOutlastLeases",
            \.generationsOutlastLeases,
            breaks: .nothingStale,
            in: .reboot,
            options: "seed=2"
        ),
        .init(
            "restartsOutlastLeases",
            \.generationsOutlastLeases,
            breaks: .nothingStale,
            in: .restart,
            options: "replicas=0 seed=32"
        ),
        .init("localReadsAwaitKeptDeletes", \.localReadsAwaitKeptDeletes, breaks: .nothingStale, in: .keptDelete),
        .init("suspendsSlowHolders", \.suspendsSlowHolders, breaks: .noNeedlessWait, in: .slowHolder),
        .init("limitsLongWaits", \.limitsLongWaits, breaks: .noNeedlessWait, in: .longWaits),
    ]
}
