import Bridge

/// A bridge's `/metrics`.
enum BridgeMetrics {
    static func text(_ status: BridgeStatus) -> String {
        var text = ""
        func family(_ name: String, _ help: String, _ samples: [(labels: String, value: Int)]) {
            let name = "henge_bridge_" + name
            text += "# HELP \(name) \(help)\n# TYPE \(name) \(name.hasSuffix("_total") ? "counter" : "gauge")\n"
            for sample in samples { text += "\(name)\(sample.labels) \(sample.value)\n" }
        }
        func metric(_ name: String, _ value: Int?, _ help: String) {
            if let value { family(name, help, [("", value)]) }
        }
        let phases = Phase.allCases.map { ("{phase=\"\($0.rawValue)\"}", $0 == status.phase ? 1 : 0) }
        family("phase", "1 for the current phase.", phases)
        let sides = Side.allCases.map { ("{side=\"\($0)\"}", status.availableSides.contains($0) ? 1 : 0) }
        family("side_up", "1 if the side responds to the bridge's probes.", sides)
        metric("problems", status.problems.count, "Warnings in 'henge bridge status'.")
        metric("clients", status.clients, "Open client connections.")
        metric("direct_clients", status.directClients?.count, "Other clients of the old server, if it lists them.")
        metric("items_left", status.itemsLeft, "Items on the old server that have not moved to Henge.")
        metric("abandoned_connections", status.abandonedConnections, "Connections given up that Henge has not closed.")
        let counts = status.counts
        metric("requests_total", counts.requests, "Requests from clients.")
        metric("hits_total", counts.hits, "Values returned to clients.")
        metric("moved_items_total", counts.movedItems, "Items moved from the source to the target.")
        metric("dropped_items_total", counts.droppedItems, "Items not copied: expiring, marked as stale, or too large.")
        metric("conflicts_total", counts.conflicts, "Moves that found another value at the target, which stayed.")
        metric("failed_moves_total", counts.failedMoves, "Moves that ended in an error of either side.")
        metric("unmoved_requests_total", counts.unmovedRequests, "Requests that met a failed or overdue move.")
        metric("abandoned_requests_total", counts.abandonedRequests, "Requests dropped because their client had left.")
        metric(
            "invalid_requests_total",
            counts.invalidRequests,
            "Requests refused for syntax, size or a missing login."
        )
        metric(
            "target_failures_total",
            counts.targetFailures,
            "Clients closed because the target failed or was silent."
        )
        metric("paused_reads_total", counts.pausedReads, "Times that a full buffer paused a connection.")
        metric("refused_connections_total", counts.refusedConnections, "Clients refused, as by --max-connections.")
        metric(
            "expired_connections_total",
            counts.expiredConnections,
            "Clients closed for not logging in or not reading."
        )
        metric("refused_logins_total", counts.refusedLogins, "Logins that failed.")
        metric("refused_steps_total", counts.refusedSteps, "Changes of phase that a check or a deadline stopped.")
        metric(
            "direct_connections_total",
            counts.directConnections,
            "Connections that others opened to the old server."
        )
        return text
    }
}
