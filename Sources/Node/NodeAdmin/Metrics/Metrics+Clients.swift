import CacheNode
import NodeRuntime

// The metrics of client traffic, which nodes and gateways share.

extension Metrics {
    static func traffic(_ facts: NodeStatistics, _ page: inout Page) {
        let (process, commands) = (facts.process, facts.commands)
        page.gauge(
            "memcached_current_connections",
            "Client connections currently open on this node.",
            process.connections
        )
        page.counter(
            "memcached_connections_total",
            "Client connections that this node accepted.",
            process.connectionsTotal
        )
        page.counter(
            "memcached_connections_rejected_total",
            "Client connections rejected because --max-connections was reached.",
            process.connectionsRejected
        )
        page.counter(
            "henge_accept_pauses_total",
            "Times this node paused accepting connections because it ran out of file descriptors or memory.",
            process.acceptPauses
        )
        page.counter(
            "henge_idle_timeouts_total",
            "Client connections closed because they were idle for longer than --idle-timeout.",
            process.idleTimeouts
        )
        page.counter("memcached_read_bytes_total", "Bytes received from clients.", process.bytesRead)
        page.counter("memcached_written_bytes_total", "Bytes sent to clients.", process.bytesWritten)
        page.counter(
            "henge_forwarded_requests_total",
            "Client requests that this node forwarded to another node.",
            commands.forwarded
        )
        page.counter(
            "henge_cross_zone_sent_bytes_total",
            "Bytes that this node sent to nodes in other zones, without gossip and the overhead of TCP and encryption.",
            facts.crossZoneBytes
        )
        page.counter(
            "henge_abandoned_writes_total",
            "Overdue writes that were dropped, or replaced by a delete, because their client had closed the connection.",
            commands.abandonedWrites
        )
        page.counter(
            "henge_failover_reads_total",
            "Client reads that another node answered because the first one was silent, unreachable or not serving yet.",
            commands.failoverReads
        )
        page.counter(
            "henge_parked_requests_total",
            "Times a client request had to wait for its slice to have an available primary.",
            commands.parked
        )
        page.counter(
            "henge_timed_out_requests_total",
            "Client requests that timed out waiting for the primary of their slice.",
            commands.timedOut
        )
        page.counter(
            "henge_ambiguous_requests_total",
            "Client requests with an unknown outcome: the primary may have applied them, but its reply was lost.",
            commands.ambiguous
        )
        page.counter(
            "henge_link_cork_limits_total",
            "Times a busy worker flushed its corked frames to other nodes because they reached 0.5 ms or 64 KiB.",
            facts.linkCorkLimits
        )
        page.family("memcached_commands_total", "counter", "Commands from clients of this node, by command and result.")
        for (command, status, count) in counts(commands) {
            page.sample("memcached_commands_total", [("command", command), ("status", status)], count)
        }
        requests(facts, &page)
        clients(facts, &page)
        watchers(process.watch, &page)
        page.add(facts.buffers, clientBytesMax: facts.clientBufferBytesMax)
        page.add(facts.buffers.falseMisses)
        page.add(facts.keptDeletes)
        page.add(facts.relays)
        page.family("process_cpu_seconds_total", "counter", "User and system CPU time used by the process, in seconds.")
        page.sample(
            "process_cpu_seconds_total",
            [],
            seconds(microseconds: process.userMicroseconds + process.systemMicroseconds)
        )
    }

    /// By command and result.
    static func counts(_ commands: CommandCounters) -> [(String, String, UInt64)] {
        [
            ("get", "hit", commands.getHits), ("get", "miss", commands.getMisses),
            ("set", "hit", commands.sets), ("delete", "hit", commands.deleteHits),
            ("delete", "miss", commands.deleteMisses), ("incr", "hit", commands.incrementHits),
            ("incr", "miss", commands.incrementMisses), ("decr", "hit", commands.decrementHits),
            ("decr", "miss", commands.decrementMisses), ("cas", "hit", commands.casHits),
            ("cas", "miss", commands.casMisses), ("cas", "badval", commands.casBadValue),
            ("touch", "hit", commands.touchHits), ("touch", "miss", commands.touchMisses),
            ("flush", "hit", commands.flushes),
        ]
    }

    /// Request latency, by operation and by where the request was served.
    private static func requests(_ facts: NodeStatistics, _ page: inout Page) {
        let name = "henge_request_duration_seconds"
        page.family(
            name,
            "histogram",
            "Seconds from reading a client request to its reply, by operation and by local or forwarded handling."
        )
        let kinds = Latencies.Kind.allCases.map { ($0, [("operation", $0.operation), ("place", $0.place)]) }
        for (kind, labels) in kinds { page.histogram(name, labels, facts.latencies[kind]) }
        page.family(
            "henge_request_errors_total",
            "counter",
            "Client requests that the cluster could not complete. A failed read is returned as a miss."
        )
        for (kind, labels) in kinds {
            page.sample("henge_request_errors_total", labels, facts.latencies.errors(of: kind))
        }
        page.family(
            "henge_request_hits_total",
            "counter",
            "Get requests that found an item, by local or forwarded handling."
        )
        for kind in [Latencies.Kind.localRead, .forwardedRead] {
            page.sample("henge_request_hits_total", [("place", kind.place)], facts.hits(of: kind))
        }
    }

    private static func watchers(_ watch: WatchQueues.Statistics, _ page: inout Page) {
        page.gauge("henge_watchers", "Client connections that stream requests with the watch command.", watch.watchers)
        page.counter(
            "henge_watchers_refused_total",
            "Watch commands refused because there were \(WatchQueues.watchersMax) watchers already.",
            watch.refusedWatchers
        )
        page.counter("henge_watch_lines_total", "Lines queued for watchers.", watch.sentLines)
        page.counter(
            "henge_watch_skipped_lines_total",
            "Lines that watchers did not get, because requests came faster than they read.",
            watch.skippedLines
        )
    }

    /// Client authentication, TLS and tenants.
    private static func clients(_ facts: NodeStatistics, _ page: inout Page) {
        page.counter("henge_logins_total", "Client authentication attempts.", facts.commands.logins)
        page.counter(
            "henge_logins_refused_total",
            "Client authentication attempts rejected for invalid credentials or too many attempts.",
            facts.commands.refusedLogins
        )
        page.counter("henge_tls_handshakes_total", "Successful TLS handshakes with clients.", facts.handshakes)
        page.counter(
            "henge_tls_handshakes_failed_total",
            "Client TLS handshakes that failed, for example because of plaintext input or a rejected certificate.",
            facts.handshakesFailed
        )
        if let expiresAt = facts.certificateExpiresAt {
            page.gauge(
                "henge_tls_certificate_expiry_seconds",
                "Expiry of the client port's TLS certificate, in seconds since the Unix epoch. Present only with TLS.",
                UInt64(max(0, expiresAt))
            )
        }
        guard !facts.tenants.isEmpty else { return }
        page.family(
            "henge_tenant_commands_total",
            "counter",
            "Commands from clients of this node, by tenant, command and result. Present only with tenants."
        )
        for tenant in facts.tenants {
            for (command, status, count) in counts(tenant.commands) {
                page.sample(
                    "henge_tenant_commands_total",
                    [("tenant", tenant.name), ("command", command), ("status", status)],
                    count
                )
            }
        }
    }
}
