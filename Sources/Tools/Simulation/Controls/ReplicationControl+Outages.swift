import ClusterCore

// Controls of the rules for long outages.

extension ReplicationControl {
    static let outages: [ReplicationControl] = [
        ReplicationControl(
            "failsFastInOutages",
            NodeRules(.without(\.failsFastInOutages)),
            breaks: .noNeedlessWait,
            in: "nodes=3 workers=2 clients=0; outageRace lostQuorum"
        ),
        ReplicationControl(
            "keepsFailedDeletes",
            NodeRules(.without(\.keepsFailedDeletes)),
            breaks: .nothingStale,
            in: "nodes=3 workers=2 clients=0 gateways=1; outageRace hotRestart"
        ),
        ReplicationControl(
            "keptDeletesGoFirst",
            NodeRules(.without(\.keptDeletesGoFirst)),
            breaks: .nothingStale,
            in: "nodes=3 workers=2 clients=0; outageRace earlyReads"
        ),
        ReplicationControl(
            "keptDeletesSpareNewerItems",
            NodeRules(.without(\.keptDeletesSpareNewerItems)),
            breaks: .survival,
            in: "nodes=3 workers=2 clients=0; outageRace newerItems"
        ),
        ReplicationControl(
            "keptDeletesOutdateRefills",
            NodeRules(.without(\.keptDeletesOutdateRefills)),
            breaks: .freshRows,
            in: "nodes=3 workers=2 clients=0 aside=mixed asideThreads=0; race failedDelete"
        ),
        ReplicationControl(
            "keptDeletesRemoveStaleItems",
            NodeRules(.without(\.keptDeletesRemoveStaleItems)),
            breaks: .nothingStale,
            in: "nodes=3 workers=2 clients=0; outageRace invalidations"
        ),
        ReplicationControl(
            "deletesDisplaceFailedSets",
            NodeRules(.without(\.deletesDisplaceFailedSets)),
            breaks: .freshRows,
            in: "nodes=3 workers=2 clients=0 aside=mixed asideThreads=0; race failedRefills"
        ),
        ReplicationControl(
            "refusesOvertakenDeletes",
            NodeRules(.without(\.refusesOvertakenDeletes)),
            breaks: .survival,
            in: "nodes=3 workers=2 clients=0 gateways=1; outageRace newerItems"
        ),
        ReplicationControl(
            "executesInputAfterReset",
            NodeRules(.without(\.executesInputAfterReset)),
            breaks: .deletesRun,
            in: "nodes=3 clients=0; storeBatch 200; run 1000; crash n3; deleteBatch 300; run 1500; startAll; "
                + "settle 60000; checkBatch"
        ),
    ]
}
