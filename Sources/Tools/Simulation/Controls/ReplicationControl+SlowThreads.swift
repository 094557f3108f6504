import ClusterCore

// Controls of the rules for slow replication threads.

extension ReplicationControl {
    static let slowThreads: [ReplicationControl] = [
        ReplicationControl(
            "acceptsRepeatedOffers",
            NodeRules(.without(\.acceptsRepeatedOffers)),
            breaks: .convergence,
            in: Scenario.slowThreadsAndReset
        ),
        // The thread of n3 answers no offer, so only the removal of its replicas lets n2 take writes.
        ReplicationControl(
            "inquiriesOutlastSlowTicks",
            NodeRules(cluster: .without(\.inquiriesOutlastSlowTicks)),
            breaks: .service,
            in:
                "nodes=3 clients=0; slowThread 700 n2; slowThread 60000 n3; reset n2 n3; run 2500; awaitWrites 7500; heal"
        ),
    ]
}
