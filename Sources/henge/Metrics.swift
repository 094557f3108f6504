import AdminServer
import CacheNode
import CacheStore
import ClusterControl
import ClusterCore
import Glibc
import Membership
import NodeRuntime
import PeerProtocol
import Reactor
import Replication
import Sealing

/// `/metrics` in Prometheus' text format: what memcached's exporter would make of `stats`, under its names, so that
/// existing dashboards work; and Henge's own with the prefix `henge_`.
enum Metrics {
    /// - Parameters:
    ///   - settingsHash: of the settings that should be equal on all nodes.
    ///   - allowedBytes: the memory that the process may have.
    static func text(
        _ snapshot: ClusterSnapshot,
        _ condition: ClusterCondition?,
        _ shared: SharedState,
        settingsHash: UInt64,
        allowedBytes: Int
    ) -> String {
        var snapshot = snapshot
        var page = Page()
        if let condition {
            snapshot.unavailable = condition.unserved
            let level = condition.verdict.level
            page.family("henge_health", "gauge", "How the cluster stands, as this node judges it: 1 for the level.")
            for other in HealthLevel.allCases {
                page.sample("henge_health", [("level", other.rawValue)], other == level ? 1 : 0)
            }
            page.gauge(
                "henge_survivable_losses",
                "So many members may be lost at the same time, whichever they are.",
                UInt64(condition.survivableLosses)
            )
        }
        let facts = shared.facts()
        memcached(facts, &page)
        cluster(snapshot, facts, shared.shardCounters(), shared.sealingFigures, &page)
        peers(snapshot.members.filter { !$0.isOwn }, shared, &page)
        task(snapshot.ownDrain, &page)
        process(allowedBytes: allowedBytes, &page)
        page.family("henge_node_info", "gauge", "Always 1; the labels name the node.")
        page.sample(
            "henge_node_info",
            [("cluster", shared.configuration.clusterName), ("node", shared.configuration.name)],
            1
        )
        // A witness has no users file, and would always differ.
        if !shared.configuration.own.isWitness {
            page.family(
                "henge_settings_info",
                "gauge",
                "Always 1; the label is of the settings that should be equal on all nodes."
            )
            page.sample("henge_settings_info", [("hash", hexadecimal(settingsHash))], 1)
        }
        page.family("henge_build_info", "gauge", "Always 1; the labels tell the program.")
        page.sample("henge_build_info", [("version", Main.version)], 1)
        return page.text
    }

    private static func memcached(_ facts: NodeFigures, _ page: inout Page) {
        let process = facts.process
        let commands = facts.commands
        page.gauge("memcached_up", "Whether the node answers.", 1)
        page.counter("memcached_uptime_seconds", "Seconds since the start.", process.uptimeSeconds)
        page.gauge("memcached_current_bytes", "Bytes of items.", UInt64(facts.store.bytes))
        page.gauge("memcached_limit_bytes", "Bytes that items may use.", process.memoryBytes)
        page.gauge("memcached_current_items", "Items.", UInt64(facts.store.items))
        page.counter("memcached_items_total", "Stores since the start.", facts.store.totalItems)
        page.counter("memcached_items_evicted_total", "Items dropped for want of memory.", facts.store.evictions)
        page.counter("memcached_items_reclaimed_total", "Expired items taken back.", facts.store.reclaimed)
        page.gauge("memcached_current_connections", "Open client connections.", process.connections)
        page.counter("memcached_connections_total", "Client connections since the start.", process.connectionsTotal)
        page.counter(
            "memcached_connections_rejected_total",
            "Client connections refused for --max-connections.",
            process.connectionsRejected
        )
        page.counter(
            "henge_accept_pauses_total",
            "Times that accepting paused because descriptors or memory had run out.",
            process.acceptPauses
        )
        page.counter(
            "henge_idle_timeouts_total",
            "Clients disconnected for their silence, --idle-timeout.",
            process.idleTimeouts
        )
        page.counter("memcached_read_bytes_total", "Bytes from clients.", process.bytesRead)
        page.counter("memcached_written_bytes_total", "Bytes to clients.", process.bytesWritten)
        page.family("memcached_commands_total", "counter", "Commands of this node's clients, by command and result.")
        for (command, status, count) in counts(commands) {
            page.sample("memcached_commands_total", [("command", command), ("status", status)], count)
        }
        requests(facts, &page)
        evictions(facts.store, &page)
        clients(facts, &page)
        page.counter("henge_forwarded_requests_total", "Requests sent to other nodes.", commands.forwarded)
        page.counter("henge_served_requests_total", "Requests of other nodes' clients.", commands.served)
        page.counter(
            "henge_outdated_requests_total",
            "Writes of other nodes' clients that were sent before the slice changed its holder, and refused.",
            commands.outdated
        )
        page.counter("henge_parked_requests_total", "Times a request waited for a holder.", commands.parked)
        page.counter("henge_timed_out_requests_total", "Requests given up.", commands.timedOut)
        page.counter(
            "henge_ambiguous_requests_total",
            "Requests whose result is unknown because a node was lost.",
            commands.ambiguous
        )
        page.counter(
            "henge_stale_turns_total",
            "Turns whose answers were dropped because the node had slept.",
            facts.staleTurns
        )
        page.counter(
            "henge_link_cork_limits_total",
            "Times that a worker was still busy when its frames to other nodes had waited 0.5 ms, or were 64 KiB.",
            facts.linkCorkLimits
        )
        page.gauge("henge_tombstones", "Deletions that are remembered.", UInt64(facts.store.tombstones))
        page.counter("henge_floor_raises_total", "Tombstones dropped early.", facts.store.floorRaises)
        page.gauge("henge_store_index_bytes", "Bytes of the index.", UInt64(facts.store.indexBytes))
        page.gauge(
            "henge_store_dead_bytes",
            "Bytes of segments in use that hold neither items nor tombstones.",
            UInt64(max(0, facts.store.deadBytes))
        )
        page.counter("henge_store_moved_bytes_total", "Bytes of items that cleaning moved.", facts.store.movedBytes)
        page.family("process_cpu_seconds_total", "counter", "Processor time, in user mode and in the kernel.")
        page.sample(
            "process_cpu_seconds_total",
            [],
            seconds(microseconds: process.userMicroseconds + process.systemMicroseconds)
        )
    }

    /// By command and result.
    private static func counts(_ commands: CommandCounters) -> [(String, String, UInt64)] {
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

    /// How long clients waited, by what they asked for and where the answer came from.
    private static func requests(_ facts: NodeFigures, _ page: inout Page) {
        let name = "henge_request_duration_seconds"
        page.family(
            name,
            "histogram",
            "From the reading of a request to its answer, by operation, and by whether another node had the key."
        )
        let kinds = Latencies.Kind.allCases.map { ($0, [("operation", $0.operation), ("place", $0.place)]) }
        for (kind, labels) in kinds { page.histogram(name, labels, facts.latencies[kind]) }
        page.family(
            "henge_request_errors_total",
            "counter",
            "Requests that the cluster could not carry out; reads are misses then."
        )
        for (kind, labels) in kinds {
            page.sample("henge_request_errors_total", labels, facts.latencies.errors(of: kind))
        }
        page.family("henge_request_hits_total", "counter", "Gets that found an item, by where.")
        for kind in [Latencies.Kind.localRead, .forwardedRead] {
            page.sample("henge_request_hits_total", [("place", kind.place)], facts.hits(of: kind))
        }
    }

    private static func evictions(_ store: StoreStatistics, _ page: inout Page) {
        let (name, bounds) = ("henge_evicted_age_seconds", StoreStatistics.evictedAgeBounds)
        page.family(name, "histogram", "How long ago evicted items had been written.")
        page.histogram(
            name,
            [],
            bounds: bounds.indices.dropLast().map { bounds[$0] * 1000 },
            counts: bounds.indices.map { store.evictedAges[$0] },
            sum: "\(store.evictedMilliseconds / 1000)"
        )
    }

    /// What passed between this node and each other member.
    private static func peers(_ members: [MemberView], _ shared: SharedState, _ page: inout Page) {
        // One that has lost its disk comes back under the name of a member that is down.
        var names: Set<String> = []
        let members = (members.filter(\.record.isLiving) + members).filter { names.insert($0.record.name).inserted }
        let peers = Array(zip(members.map { [("peer", $0.record.name)] }, shared.figures(of: members.map(\.number))))
        page.family(
            "henge_copy_wait_seconds",
            "histogram",
            "How long writes waited for their last copy, by who has it."
        )
        for (labels, figures) in peers { page.histogram("henge_copy_wait_seconds", labels, figures.waits) }
        page.family(
            "henge_peer_transfer_bytes_total",
            "counter",
            "Bytes of slices that a member learned from this node."
        )
        for (labels, figures) in peers { page.sample("henge_peer_transfer_bytes_total", labels, figures.sentBytes) }
        page.family("henge_copy_late_total", "counter", "Times that writes went on without a member's copy.")
        for member in members { page.sample("henge_copy_late_total", [("peer", member.record.name)], member.lateCount) }
        page.gauge(
            "henge_members_stopped",
            "Of the members that are down, those that were stopped on purpose and are expected back.",
            UInt64(members.count(where: \.isExpectedBack))
        )
    }

    private static func task(_ last: DrainTask?, _ page: inout Page) {
        let task = last?.state == .running ? last : nil
        page.gauge("henge_task_running", "Whether this node is being drained.", task == nil ? 0 : 1)
        page.gauge(
            "henge_task_stalled",
            "Whether nothing of that has moved for 10 s.",
            task?.blocked.isEmpty == false ? 1 : 0
        )
        page.family("henge_task_progress_ratio", "gauge", "How far this node's drain is; 0 without one.")
        page.sample("henge_task_progress_ratio", [], task.map { Double($0.done) / Double(max(1, $0.total)) } ?? 0)
    }

    private static func process(allowedBytes: Int, _ page: inout Page) {
        page.family("henge_clock_seconds", "gauge", "This node's wall clock, in Unix time.")
        page.sample("henge_clock_seconds", [], seconds(microseconds: SystemClock.read().unixMilliseconds * 1000))
        page.gauge(
            "henge_memory_allowed_bytes",
            "The machine's memory, or the control group's limit.",
            UInt64(allowedBytes)
        )
        // proc_pid_statm(5): the second number, in pages.
        let numbers = String(decoding: (try? WholeFile.read("/proc/self/statm")) ?? [], as: UTF8.self).split(
            separator: " "
        )
        guard let pages = numbers.dropFirst().first.flatMap({ UInt64($0) }) else { return }
        page.gauge(
            "process_resident_memory_bytes",
            "Memory that the process has.",
            pages * UInt64(sysconf(Int32(_SC_PAGESIZE)))
        )
    }

    /// `0.00025`, `1`.
    private static func seconds(microseconds: UInt64) -> String {
        let digits = String(microseconds % 1_000_000)
        var fraction = String(repeating: "0", count: 6 - digits.count) + digits
        while fraction.last == "0" { fraction.removeLast() }
        return "\(microseconds / 1_000_000)" + (fraction.isEmpty ? "" : "." + fraction)
    }

    /// Who clients are, and how they come.
    private static func clients(_ facts: NodeFigures, _ page: inout Page) {
        page.counter("henge_logins_total", "Attempts of clients to log in.", facts.commands.logins)
        page.counter(
            "henge_logins_refused_total",
            "Attempts with a wrong name or password, or too many of them.",
            facts.commands.refusedLogins
        )
        page.counter("henge_tls_handshakes_total", "TLS clients that were let in.", facts.handshakes)
        page.counter(
            "henge_tls_handshakes_failed_total",
            "Connections to the TLS port that ended before they were secure: plain text, or certificates refused.",
            facts.handshakesFailed
        )
        if let expiresAt = facts.certificateExpiresAt {
            page.gauge(
                "henge_tls_certificate_expiry_seconds",
                "Until when the certificate for clients is valid, in Unix time.",
                UInt64(max(0, expiresAt))
            )
        }
        guard !facts.tenants.isEmpty else { return }
        page.family("henge_tenant_commands_total", "counter", "Commands of a tenant's clients at this node.")
        for tenant in facts.tenants {
            for (command, status, count) in counts(tenant.commands) {
                page.sample(
                    "henge_tenant_commands_total",
                    [("tenant", tenant.name), ("command", command), ("status", status)],
                    count
                )
            }
        }
        page.family("henge_tenant_items", "gauge", "Items of a tenant that this node has, copies included.")
        for tenant in facts.tenants {
            page.sample("henge_tenant_items", [("tenant", tenant.name)], UInt64(max(0, tenant.share.items)))
        }
        page.family("henge_tenant_bytes", "gauge", "Bytes that these items take.")
        for tenant in facts.tenants {
            page.sample("henge_tenant_bytes", [("tenant", tenant.name)], UInt64(max(0, tenant.share.bytes)))
        }
    }

    private static func cluster(
        _ snapshot: ClusterSnapshot,
        _ facts: NodeFigures,
        _ counters: ShardPlane.Counters,
        _ sealing: SealingFigures?,
        _ page: inout Page
    ) {
        page.family("henge_members", "gauge", "Members by lifecycle and liveness.")
        for lifecycle in [Lifecycle.joining, .up, .draining, .left] {
            for liveness in [Liveness.alive, .suspect, .down] {
                let count = snapshot.members.count {
                    $0.record.lifecycle == lifecycle && $0.record.liveness == liveness
                }
                page.sample(
                    "henge_members",
                    [("lifecycle", "\(lifecycle)"), ("liveness", "\(liveness)")],
                    UInt64(count)
                )
            }
        }
        page.family("henge_ring_info", "gauge", "Always 1; the label is the ring's hash.")
        page.sample("henge_ring_info", [("hash", hexadecimal(snapshot.ringHash))], 1)
        page.gauge("henge_ring_members", "Members of the ring.", UInt64(snapshot.ringSize))
        page.gauge("henge_voters", "Members that keep the cluster log.", UInt64(snapshot.voters.count))
        page.gauge("henge_log_index", "Entries of the cluster log that this node has applied.", snapshot.logIndex)
        page.counter(
            "henge_lives_ended_total",
            "Times that the others gave this node up although its process lived.",
            snapshot.outcomes.livesEnded
        )
        page.counter(
            "henge_separations_total",
            "Times that this node went on without a majority of the voters.",
            snapshot.outcomes.separations
        )
        page.counter("henge_ring_changes_total", "Rings since the start.", snapshot.outcomes.ringChanges)
        page.counter(
            "henge_ring_changes_coalesced_total",
            "Changes of the ring's members that became one with a later change.",
            snapshot.outcomes.ringChangesCoalesced
        )
        page.gauge(
            "henge_ring_brake",
            "Whether this node takes nobody out of the ring, because many went at once or it is not well.",
            snapshot.brake == nil ? 0 : 1
        )
        page.gauge(
            "henge_disk_failed",
            "Whether this node does not vote, because its disk does not keep the cluster log any more.",
            snapshot.members.contains { $0.isOwn && $0.report.hasDiskFailed } ? 1 : 0
        )
        page.gauge(
            "henge_members_damped",
            "Members that came back and stay out of the ring for a while.",
            UInt64(snapshot.members.count { $0.record.isDamped })
        )
        page.family("henge_slices", "gauge", "Slices of the cluster by condition.")
        let conditions = [
            ("settled", snapshot.settled), ("moving", snapshot.moving), ("short", snapshot.short),
            ("unavailable", snapshot.unavailable),
        ]
        for (state, count) in conditions { page.sample("henge_slices", [("state", state)], UInt64(count)) }
        let own = snapshot.members.first { $0.isOwn }
        page.family("henge_slices_owned", "gauge", "Slices of this node by role.")
        page.sample("henge_slices_owned", [("role", "holder")], UInt64(own?.report.primaries ?? 0))
        page.sample("henge_slices_owned", [("role", "copy")], UInt64(own?.report.copies ?? 0))
        page.gauge("henge_serving_lease", "Whether this node may serve.", snapshot.hasLease ? 1 : 0)
        page.counter("henge_slices_begun_total", "Slices that this node began to serve.", counters.begun)
        page.counter("henge_slices_handed_over_total", "Slices that it let go to another.", counters.handedOver)
        page.counter("henge_slices_lost_total", "Slices that it served and that went without it.", counters.lost)
        page.counter(
            "henge_slices_emptied_total",
            "Slices whose items were thrown away here, since newer ones were lost with their last copy.",
            counters.emptied
        )
        page.counter("henge_leases_lost_total", "Times the serving lease ended.", snapshot.outcomes.leasesLost)
        page.counter("henge_stalls_total", "Pauses of the process.", snapshot.outcomes.stalls)
        page.counter("henge_transfer_bytes_total", "Bytes of content sent to copies.", counters.snapshotBytes)
        page.counter("henge_slices_learned_total", "Slices learned.", counters.learned)
        page.counter(
            "henge_stream_sum_mismatches_total",
            "Slices that this node refused to be a copy of and learns again: other writes than were sent. Stays 0.",
            counters.sumMismatches
        )
        page.counter(
            "henge_copy_reads_total",
            "Reads that this node answered from its copies (--reads nearest).",
            counters.copyReads
        )
        page.family(
            "henge_access_hints_total",
            "counter",
            "Reads that holders tell copies of, by what became of the hint."
        )
        let hints = [
            ("sent", counters.accessesSent), ("received", counters.accessesReceived),
            ("ignored", counters.accessesIgnored),
            ("dropped", counters.accessesDropped + facts.store.accessesDropped),
        ]
        for (result, count) in hints { page.sample("henge_access_hints_total", [("result", result)], count) }
        page.family("henge_write_wait_max_seconds", "gauge", "The longest that a write has waited for its copies.")
        page.sample(
            "henge_write_wait_max_seconds",
            [],
            seconds(microseconds: facts.longestPauseNanoseconds / 1000)
        )
        let gossip = snapshot.membership
        page.family("henge_gossip_messages_total", "counter", "Datagrams of the gossip layer.")
        page.sample("henge_gossip_messages_total", [("direction", "in")], gossip.datagramsReceived)
        page.sample("henge_gossip_messages_total", [("direction", "out")], gossip.datagramsSent)
        page.counter(
            "henge_gossip_streamed_total",
            "Datagrams of gossip sent over TCP: second tries of probes, and all where UDP does not pass.",
            gossip.streamsSent
        )
        page.counter(
            "henge_gossip_probes_rescued_total",
            "Probes that were answered over TCP only.",
            gossip.probesRescued
        )
        page.gauge(
            "henge_gossip_streamed_addresses",
            "Addresses of others to which gossip goes over TCP, since UDP does not pass; 'henge doctor' says what to open.",
            UInt64(snapshot.streamedCount)
        )
        page.family(
            "henge_gossip_inbox_age_max_seconds",
            "gauge",
            "The longest that a gossip datagram has waited for this process since its start. Above 0.125 the node is slow."
        )
        page.sample(
            "henge_gossip_inbox_age_max_seconds",
            [],
            seconds(microseconds: UInt64(gossip.inboxAgeMaxMicroseconds))
        )
        page.counter(
            "henge_gossip_read_late_total",
            "Gossip datagrams read so late that this node doubts its own health.",
            gossip.datagramsReadLate
        )
        page.family(
            "henge_gossip_limited_total",
            "counter",
            "How often a limit held gossip back: pulls a second, bytes of news a second, records, tries of an update."
        )
        page.sample("henge_gossip_limited_total", [("limit", "pulls")], gossip.pullsSuppressed)
        page.sample("henge_gossip_limited_total", [("limit", "news")], gossip.gossipHeldBack)
        page.sample("henge_gossip_limited_total", [("limit", "records")], gossip.recordsRefused)
        page.sample("henge_gossip_limited_total", [("limit", "updates")], gossip.updatesAbandoned)
        page.counter("henge_gossip_suspicions_total", "Suspicions raised here.", gossip.suspicions)
        page.counter(
            "henge_dampings_total",
            "Times that this node came back and stayed out of the ring for a while.",
            gossip.dampings
        )
        page.family("henge_membership_events_total", "counter", "What happened to the membership, as this node saw it.")
        for kind in MembershipEvent.Kind.allCases {
            page.sample(
                "henge_membership_events_total",
                [("type", kind.rawValue)],
                snapshot.journal.count(of: kind)
            )
        }
        page.family("henge_gossip_rejected_total", "counter", "Datagrams refused.")
        page.sample("henge_gossip_rejected_total", [("reason", "malformed")], gossip.malformed)
        page.sample("henge_gossip_rejected_total", [("reason", "foreign")], gossip.foreignCluster)
        page.sample("henge_gossip_rejected_total", [("reason", "target")], gossip.wrongTarget)
        if let sealing { Self.sealing(sealing, snapshot.keyRing, &page) }
    }

    private static func sealing(_ figures: SealingFigures, _ keyRing: KeyRingView?, _ page: inout Page) {
        page.family("henge_sealing_packets_total", "counter", "Sealed gossip packets.")
        page.sample("henge_sealing_packets_total", [("direction", "in")], figures.gossip.opened)
        page.sample("henge_sealing_packets_total", [("direction", "out")], figures.gossip.sealed)
        page.family(
            "henge_sealing_refused_total",
            "counter",
            "Packets of gossip and connections between nodes that were refused, by cause. They change nothing."
        )
        for cause in SealingRefusal.allCases where cause != .sealed {
            page.sample(
                "henge_sealing_refused_total",
                [("kind", "packet"), ("cause", cause.rawValue)],
                figures.gossip.refused[cause] ?? 0
            )
            page.sample(
                "henge_sealing_refused_total",
                [("kind", "connection"), ("cause", cause.rawValue)],
                figures.connectionsRefused[cause] ?? 0
            )
        }
        page.counter(
            "henge_sealing_unsent_total",
            "Datagrams dropped while their receiver was asked for its start bits.",
            figures.gossip.unsent
        )
        page.gauge(
            "henge_sealing_sessions",
            "Starts of other nodes with which packets are exchanged; at most \(GossipSealer.sessionsMax).",
            UInt64(figures.sessions)
        )
        guard let keyRing else { return }
        page.gauge(
            "henge_cluster_keys",
            "Cluster keys of this node; at most \(KeyRing.keysMax).",
            UInt64(keyRing.keys.count)
        )
        page.family("henge_cluster_key_members", "gauge", "Members by the key that they seal with.")
        for key in keyRing.keys {
            let count = keyRing.members.count { $0.keys?.first == key }
            page.sample("henge_cluster_key_members", [("key", key.description)], UInt64(count))
        }
    }

    /// The text as it grows.
    private struct Page {
        var text = ""

        mutating func family(_ name: String, _ kind: String, _ help: String) {
            text += "# HELP \(name) \(help)\n# TYPE \(name) \(kind)\n"
        }

        mutating func sample(_ name: String, _ labels: [(String, String)], _ value: some CustomStringConvertible) {
            let list = labels.map { "\($0.0)=\"\($0.1)\"" }.joined(separator: ",")
            text += list.isEmpty ? "\(name) \(value)\n" : "\(name){\(list)} \(value)\n"
        }

        /// `bounds` in microseconds; `counts` up to each of them and, last, of all; `sum` in seconds.
        mutating func histogram(
            _ name: String,
            _ labels: [(String, String)],
            bounds: [UInt64],
            counts: [UInt64],
            sum: String
        ) {
            for (bound, count) in zip(bounds.map(seconds) + ["+Inf"], counts) {
                sample(name + "_bucket", labels + [("le", bound)], count)
            }
            sample(name + "_sum", labels, sum)
            sample(name + "_count", labels, counts.last ?? 0)
        }

        mutating func histogram(_ name: String, _ labels: [(String, String)], _ latency: LatencyHistogram) {
            let counts = latency.buckets.reduce(into: [UInt64]()) { $0.append(($0.last ?? 0) + $1) }
            let sum = seconds(microseconds: latency.nanoseconds / 1000)
            histogram(name, labels, bounds: LatencyHistogram.bounds, counts: counts, sum: sum)
        }

        mutating func gauge(_ name: String, _ help: String, _ value: UInt64) {
            family(name, "gauge", help)
            sample(name, [], value)
        }

        mutating func counter(_ name: String, _ help: String, _ value: UInt64) {
            family(name, "counter", help)
            sample(name, [], value)
        }
    }
}
