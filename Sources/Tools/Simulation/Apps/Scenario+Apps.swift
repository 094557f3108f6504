import ClusterCore

// Scenarios and controls for the application list. `AppOperator` has their checks.

extension Scenario {
    /// `blog` is removed and `news` added between the two lists of steps. Then another application takes the name `blog`.
    private static func apps(_ name: String, _ options: String = "", before: String, after: String) -> Scenario {
        scripted(
            "the applications outlast \(name)",
            """
            nodes=3 clients=2 \(options); app install; run 300; app use blog n1; \(before); app remove blog n1; app add news n1; \
            run 3000; \(after); settle 60000; app finish 5000; app add blog n2; app finish 5000; app use blog n3
            """
        )
    }

    static let ofApps = [
        apps("a node that was down", before: "crash n3", after: "start n3"),
        apps("a restored node", before: "backUp n3", after: "restore n3; start n3"),
        apps("a reinstalled node", before: "run 1", after: "wipe n3; start n3"),
        apps("the loss of the quorum's logs", before: "run 1", after: "wipe n1; wipe n2; start n1; start n2"),
        apps(
            "a split brain in which their side loses",
            "partition=available",
            before: "moveClients n2 n3; partition n1 | n2 n3; run 6000",
            after: "heal"
        ),
    ]
}

extension ReplicationControl {
    static let apps = [
        // A witness has no slices, so the flush does not wait for it.
        ReplicationControl(
            "removalsAwaitLeaseHolders",
            NodeRules(cluster: .without(\.removalsAwaitLeaseHolders)),
            breaks: .removedStaysRemoved,
            in:
                "nodes=3 witness=true clients=0; app install; run 300; pause n3; app remove blog n1; run 1500; resume n3"
        ),
        ReplicationControl(
            "flushesApplications",
            NodeRules(cluster: .without(\.flushesApplications)),
            breaks: .noInheritedItems,
            in: """
                nodes=3 clients=0; app install; run 300; app use blog n1; app remove blog n1; app finish 5000; app add blog n1; \
                app finish 5000; app use blog n2
                """
        ),
    ]
}
