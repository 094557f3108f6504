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
    ]
}
