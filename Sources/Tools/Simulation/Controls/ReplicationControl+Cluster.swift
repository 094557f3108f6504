import ClusterCore
import Raft
import SliceTable

// The controls of the rules for cluster identity, recovery, clocks and upgrades.

extension ReplicationControl {
    static let cluster: [ReplicationControl] = [
        // The partition ends while the seed should still be listening.
        ReplicationControl(
            "listenBeforeBootstrap",
            NodeRules(cluster: .without(\.listensBeforeBootstrap)),
            breaks: .oneCluster,
            in: "nodes=3 seeds=1; partition n1 | n2 n3; wipe n1; run 1500; start n1; run 400; heal; run 1000"
        ),
        ReplicationControl(
            "bootstrapNeedsAllSeeds",
            NodeRules(cluster: .without(\.bootstrapNeedsAllSeeds)),
            breaks: .oneCluster,
            like: "two of three seeds are wiped while cut off"
        ),
        ReplicationControl(
            "membersNeverBootstrap",
            NodeRules(cluster: .without(\.membersNeverBootstrap)),
            breaks: .oneCluster,
            in:
                "nodes=7 orderedIDs=true clients=2; drain n1; awaitEnd n1 60000; settle 60000; drain n2;"
                + " awaitEnd n2 60000; settle 60000; wipe n1; wipe n2; start n1; start n2; settle 60000;"
                + " partition n1 n2 | n3 n4 n5 n6 n7; crash n1; crash n2; start n1; start n2; run 3000"
        ),
        ReplicationControl(
            "restartWithoutSeeds",
            NodeRules(cluster: .without(\.restartsWithoutSeeds)),
            breaks: .service,
            like: "restart after two of three seeds were drained"
        ),
        ReplicationControl(
            "olderClusterWins",
            NodeRules(cluster: .without(\.olderClusterWins)),
            breaks: .olderClusterContinues,
            in:
                "nodes=3 seeds=1 clients=2 seed=3; run 8000; allowSecondCluster; partition n1 | n2 n3; wipe n1; start n1;"
                + " run 2500; moveClients; run 500; heal; settle 20000"
        ),
        ReplicationControl(
            "mergesNeedSeeds",
            NodeRules(cluster: .without(\.mergesNeedSeeds)),
            breaks: .separateClusters,
            like: "two clusters swap addresses"
        ),
        ReplicationControl(
            "outdatedSeed",
            NodeRules(cluster: .without(\.mergesNeedSeeds)),
            breaks: .separateClusters,
            like: "an outdated seed leads to another cluster"
        ),
        ReplicationControl(
            "stopsLeaveOneVoter",
            NodeRules(raft: .without(\.stopsLeaveOneVoter)),
            breaks: .service,
            like: "three shrink to one"
        ),
        ReplicationControl(
            "lastVoterMayStopToo",
            NodeRules(raft: .without(\.lastVoterMayStopToo)),
            breaks: .service,
            like: "all stop within seconds, and any two start"
        ),
        ReplicationControl(
            "gatewaysSwitchBySeeds",
            NodeRules(cluster: .without(\.gatewaysSwitchBySeeds)),
            breaks: .oneClusterOfGateways,
            like: "gateways find another cluster at a node's address"
        ),
        ReplicationControl(
            "forkDetection",
            NodeRules(cluster: .without(\.detectsForks)),
            breaks: .oneHolder,
            like: "a restore forks the log"
        ),
        ReplicationControl(
            "runningNodeWins",
            NodeRules(cluster: .without(\.runningNodeWins)),
            breaks: .stableIdentity,
            like: "a clone joins as a new node"
        ),
        ReplicationControl(
            "substituteOwners",
            NodeRules(cluster: .without(\.substitutesOwners)),
            breaks: .service,
            like: "two of five are killed"
        ),
        ReplicationControl(
            "askAllMembers",
            NodeRules(cluster: .without(\.asksAllMembers)),
            breaks: .service,
            // All other voters that the log of n1 names are gone when it returns.
            in:
                "nodes=3 replicas=1 clients=0; crash n1; addNode; addNode; addNode; setSeeds n4 n5 n6; run 8000; drain n2; awaitEnd n2 30000; drain n3; awaitEnd n3 30000; start n1; awaitService 5000"
        ),
        ReplicationControl(
            "automaticRecovery",
            NodeRules(cluster: .without(\.recoversAutomatically)),
            breaks: .service,
            like: "two of three are wiped"
        ),
        ReplicationControl(
            "recoveryAwaitsMembers",
            NodeRules(cluster: .without(\.recoveryAwaitsMembers)),
            breaks: .noLease,
            like: "a recovery waits for a silent member"
        ),
        ReplicationControl(
            "addressReuse",
            NodeRules(cluster: .without(\.allowsAddressReuse)),
            breaks: .service,
            like: "a new node at a dead member's address",
            seed: 4
        ),
        ReplicationControl(
            "forgetsOnlyWhenSafe",
            NodeRules(cluster: .without(\.forgetsOnlyWhenSafe)),
            breaks: .oneCluster,
            like: "nobody is forgotten where both sides serve"
        ),
        ReplicationControl(
            "forksRememberAbsentMembers",
            NodeRules(cluster: .without(\.forksRememberAbsentMembers)),
            breaks: .oneCluster,
            like: "a forced bootstrap forgets nobody"
        ),
        // Ids are random here, so that with some loads the other side wins the tie.
        ReplicationControl(
            "writingSideWins",
            NodeRules(cluster: .without(\.writingSideWins)),
            breaks: .writingSideContinues,
            in:
                "nodes=2 partition=available seed=2; moveClients n2; run 200; partition n1 | n2; run 6000; heal; settle 20000;"
                + " expectContinued n2"
        ),
        ReplicationControl(
            "forksKeepReports",
            NodeRules(cluster: .without(\.forksKeepReports)),
            breaks: .nothingStale,
            in:
                "nodes=2 keys=200 partition=available; run 500; cut n1 n2; run 1500; moveClients n2; run 6500; heal;"
                + " awaitReport n1 5000; pause n2; moveClients n1; run 6000; stopWrites; resume n2; settle 60000; run 1000"
        ),
        ReplicationControl(
            "passesOnReports",
            NodeRules(slices: .without(\.passesOnReports)),
            breaks: .nothingStale,
            in:
                "nodes=7 replicas=2 keys=600 partition=available; run 2500; moveClients n1;"
                + " partition n1 n2 n3 n4 | n5 n6 n7; partition n5 n6 | n7; run 9000; moveClients n7; run 500;"
                + " moveClients n5; run 700; moveClients n1; run 300; stopWrites; heal; partition n1 n2 n3 n4 | n5 n6 n7;"
                + " run 5000; heal; settle 60000; run 4000"
        ),
        // The old program restarts last, so that a new one leads.
        ReplicationControl(
            "finalizeAwaitsMembers",
            NodeRules(cluster: .without(\.finalizeAwaitsMembers)),
            breaks: .supportedVersion,
            in: "nodes=3 program=6 finalizeDelay=1000; crash n1; install n1 7; start n1; settle 60000; crash n2;"
                + " install n2 7; start n2; settle 60000; crash n3; run 1000; start n3; run 4000; awaitVersion 6 0"
        ),
        // The partition keeps the news of its fencing from the node.
        ReplicationControl(
            "pauseDetection",
            NodeRules(cluster: .without(\.detectsPauses)),
            breaks: .oneHolder,
            in: "nodes=3; freeze n3; partition n3 | n1 n2; run 3000; resume n3; run 1000"
        ),
        ReplicationControl(
            "followsHostClock",
            NodeRules(cluster: .without(\.followsHostClock)),
            breaks: .nothingStale,
            in: PauseRace.schedule(.host, [(.primary, 3000)])
        ),
        ReplicationControl(
            "voterPauses",
            NodeRules(cluster: .without(\.discountsVoterPauses)),
            breaks: .noNeedlessFencing,
            like: "all nodes pause"
        ),
        ReplicationControl(
            "silentLogSource",
            NodeRules(cluster: .without(\.replacesSilentLogSource)),
            breaks: .promptReads,
            like: "reads during a failover with two replicas",
            seed: 3
        ),
        ReplicationControl(
            "departedVoters",
            NodeRules(cluster: .without(\.discountsDepartedVoters)),
            breaks: .service,
            in: "nodes=4 orderedIDs=true partition=safe clients=0; stop n2; awaitEnd n2 5000; stop n3; run 2000; "
                + "awaitService 3000"
        ),
        // The leases allow for crystal drift only.
        ReplicationControl(
            "slewAllowance",
            NodeRules(leaseDriftPermille: 2),
            breaks: .oneHolder,
            in: "nodes=3 seed=2; slewClock n1 -83; run 1000; partition n1 | n2 n3; run 2000"
        ),
        ReplicationControl(
            "unknownWritesFail",
            NodeRules(cluster: .without(\.failsUnknownWrites)),
            breaks: .nothingStale,
            like: "a write whose only copy is lost is not repeated",
            seed: 2
        ),
        ReplicationControl(
            "checkpointEndsService",
            NodeRules(cluster: .without(\.checkpointEndsService)),
            breaks: .nothingStale,
            in: "nodes=3 replicas=0 clients=40 keys=24; late 10; restart n1; run 500; restart n2; run 500; restart n3;"
                + " run 1000"
        ),
        ReplicationControl(
            "checkpointKeepsMarks",
            NodeRules(cluster: .without(\.checkpointKeepsMarks)),
            breaks: .nothingStale,
            in:
                "nodes=3 unrepaired=true clients=24; saveOnStop; stop n1; awaitEnd n1 20000; run 1000; stop n2; stop n3;"
                + " awaitEnd n2 20000; awaitEnd n3 20000; startAll; settle 60000"
        ),
        ReplicationControl(
            "checkpointKeepsEmptyEpochs",
            NodeRules(cluster: .without(\.checkpointKeepsEmptyEpochs)),
            breaks: .survival,
            in: "nodes=1 replicas=0; restart n1; run 1000"
        ),
        ReplicationControl(
            "checkpointNeedsSameLog",
            NodeRules(cluster: .without(\.checkpointNeedsSameLog)),
            breaks: .nothingStale,
            in: "nodes=3; saveOnStop; stop n3; awaitEnd n3 20000; run 1000; wipe n1; wipe n2; startAll; settle 60000"
        ),
        ReplicationControl(
            "checkpointCountsAsWritten",
            NodeRules(cluster: .without(\.checkpointCountsAsWritten)),
            breaks: .nothingStale,
            in:
                "nodes=5 partition=available; partition n1 n2 | n3 n4 n5; run 9000; moveClients n3; run 300;"
                + " restart n1; run 5000; restart n2; run 5000; heal; settle 60000"
        ),
        ReplicationControl(
            "savedSlicesAwaited",
            NodeRules(cluster: .without(\.awaitsSavedSlices)),
            breaks: .survival,
            like: "the last saved store comes late"
        ),
        ReplicationControl(
            "gatewaysFollowMostSeeds",
            NodeRules(cluster: .without(\.gatewaysFollowMostSeeds)),
            breaks: .oneClusterOfGateways,
            like: "gateways with an outdated seed"
        ),
        ReplicationControl(
            "gatewaysKeepCluster",
            NodeRules(cluster: .without(\.gatewaysKeepCluster)),
            breaks: .oneClusterOfGateways,
            like: "gateways beside a second cluster"
        ),
        ReplicationControl(
            "newSeedsResetGateways",
            NodeRules(cluster: .without(\.newSeedsResetGateways)),
            breaks: .oneClusterOfGateways,
            like: "gateways get the seeds of another cluster"
        ),
        ReplicationControl(
            "gatewaysOutlastLateFeeds",
            NodeRules(cluster: .without(\.gatewaysOutlastLateFeeds)),
            breaks: .silentChanges,
            like: "late topologies"
        ),
        ReplicationControl(
            "stretchesFenceDelay",
            NodeRules(cluster: .without(\.stretchesFenceDelay)),
            breaks: .noNeedlessFencing,
            like: "several nodes are late together"
        ),
    ]

    /// A control whose schedule is a named scenario.
    init(_ name: String, _ rules: NodeRules, breaks invariant: Invariant, like scenarioName: String, seed: UInt64 = 1) {
        guard let scenario = Scenario.all.first(where: { $0.name == scenarioName }) else {
            preconditionFailure("the control \(name) names the unknown scenario '\(scenarioName)'")
        }
        self.init(name, rules, breaks: invariant, in: Schedule(scenario, seed: seed).text)
    }
}
