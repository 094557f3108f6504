import AdminServer
import CacheNode
import CacheStore
import ClusterControl
import ClusterCore
import Encryption
import Membership
import NodeRuntime
import PeerProtocol
import Reactor
import Release

/// `/metrics` in Prometheus' text format: what memcached's exporter would make of `stats`, under its names, so that
/// existing dashboards work; and Henge's own with the prefix `henge_`.
enum Metrics {
    /// - Parameters:
    ///   - settingsHash: of the settings that should be equal on all nodes.
    ///   - allowedBytes: the memory that the process may have.
    ///   - storeBytes: what the store's shared memory occupies.
    static func text(
        _ snapshot: ClusterSnapshot,
        _ condition: ClusterCondition?,
        _ shared: SharedState,
        prediction: MissCurve.Prediction,
        settingsHash: UInt64,
        allowedBytes: Int,
        storeBytes: Int
    ) -> String {
        var snapshot = snapshot
        var page = Page()
        if let condition {
            snapshot.unavailable = condition.unserved
            let level = condition.health.level
            page.family(
                "henge_health",
                "gauge",
                "Cluster health as this node sees it: 1 for the current level, 0 for the other levels."
            )
            for other in HealthLevel.allCases {
                page.sample("henge_health", [("level", other.rawValue)], other == level ? 1 : 0)
            }
            page.gauge(
                "henge_survivable_losses",
                "Failure tolerance: the number of members, whichever they are, that can fail at the same time.",
                UInt64(condition.survivableLosses)
            )
            page.gauge(
                "henge_members_differing",
                "Live members that differ from this node in a file or setting that must be equal on all nodes.",
                UInt64(condition.differingMembers.count)
            )
            page.add(condition.impairments)
        }
        let facts = shared.facts()
        memcached(facts, &page)
        page.addExporterMetrics(facts, unixSeconds: SystemClock.read().unixSeconds)
        let counters = shared.shardCounters()
        cluster(snapshot, facts, counters, shared.encryptionMetrics, &page)
        flushes(rules: shared.shards?.flushRuleCount() ?? 0, counters, &page)
        misses(shared.shards?.missCounts() ?? MissCounts(), tenants: shared.knownTenants, &page)
        upgrade(snapshot.upgrade, &page)
        peers(snapshot.members.filter { !$0.isOwn }, shared, &page)
        task(snapshot.ownDrain, &page)
        gateways(shared.gateways.statistics, facts, &page)
        if shared.configuration.dataPlane.near.memoryBytes > 0 { nearCache(facts, shared.configuration, &page) }
        page.add(prediction)
        page.add(reservations: shared.reservationReports)
        page.add(shared.cacheAsideReports)
        page.add(observed: shared.observedCounts)
        if let disk = facts.process.disk, let io = shared.diskIO { page.add(disk, io, facts.store, counters) }
        page.add(shared.openMisses.statistics(now: SystemClock.monotonic()))
        process(allowedBytes: allowedBytes, storeBytes: storeBytes, &page)
        page.family("henge_node_info", "gauge", "Always 1. The labels give the names of the cluster and of this node.")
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
                "Always 1. The label is a hash of the settings that must match on all nodes. Absent on a witness."
            )
            page.sample("henge_settings_info", [("hash", hexadecimal(settingsHash))], 1)
        }
        page.family("henge_build_info", "gauge", "Always 1. The label gives the Henge version of this node.")
        page.sample("henge_build_info", [("version", Release.version)], 1)
        return page.text
    }

    private static func memcached(_ facts: NodeStatistics, _ page: inout Page) {
        let process = facts.process
        let commands = facts.commands
        page.gauge("memcached_up", "Always 1 while this node responds to scrapes.", 1)
        page.counter("memcached_uptime_seconds", "Seconds since this node started.", process.uptimeSeconds)
        page.gauge(
            "memcached_current_bytes",
            "Bytes used by the items in this node's memory, including replicas.",
            UInt64(facts.store.bytes)
        )
        page.gauge(
            "memcached_limit_bytes",
            "Memory limit for items and their index on this node (--memory), in bytes.",
            process.memoryBytes
        )
        page.gauge(
            "memcached_current_items",
            "Items stored on this node, including replicas.",
            UInt64(facts.store.items)
        )
        page.counter(
            "memcached_items_total",
            "Items written to this node's store, including overwrites.",
            facts.store.totalItems
        )
        page.counter(
            "memcached_items_evicted_total",
            "Items that this node evicted to free memory.",
            facts.store.evictions
        )
        page.counter(
            "memcached_items_reclaimed_total",
            "Expired items whose memory this node reclaimed.",
            facts.store.reclaimed
        )
        traffic(facts, &page)
        evictions(facts.store, &page)
        page.counter(
            "henge_served_requests_total",
            "Client requests that other nodes and gateways forwarded to this node.",
            commands.served
        )
        page.counter(
            "henge_outdated_requests_total",
            "Forwarded writes that this node rejected because they were sent before the slice changed its primary.",
            commands.outdated
        )
        page.counter(
            "henge_overtaken_writes_total",
            "Possibly delayed writes that this node returned to the forwarding node, to check that their client is still waiting.",
            commands.overtaken
        )
        page.counter(
            "henge_stale_turns_total",
            "Event-loop iterations whose replies were dropped because the process paused past the end of its lease.",
            facts.staleTurns
        )
        page.gauge(
            "henge_tombstones",
            "Tombstones (records of deleted keys) stored on this node.",
            UInt64(facts.store.tombstones)
        )
        page.counter(
            "henge_floor_raises_total",
            "Tombstones that this node dropped early because it reached the tombstone limit.",
            facts.store.floorRaises
        )
        page.gauge(
            "henge_store_index_bytes",
            "Bytes used by the hash index of this node's store.",
            UInt64(facts.store.indexBytes)
        )
        page.gauge(
            "henge_store_dead_bytes",
            "Bytes in allocated store segments that contain neither live items nor tombstones.",
            UInt64(max(0, facts.store.deadBytes))
        )
        page.counter(
            "henge_store_moved_bytes_total",
            "Bytes of items that the store moved while compacting segments.",
            facts.store.movedBytes
        )
        page.counter(
            "henge_store_reassigned_bytes_total",
            "Bytes that the store freed in some shards for others, or because store.memory was reduced.",
            facts.store.surrenderedBytes
        )
        page.gauge(
            "henge_store_small_pool_bytes",
            "Bytes of the store's segments with new items, which the cleaner has not moved yet.",
            UInt64(facts.store.smallPoolBytes)
        )
        page.add(facts.store.compression)
    }

    private static func evictions(_ store: StoreStatistics, _ page: inout Page) {
        let (name, bounds) = ("henge_evicted_age_seconds", StoreStatistics.evictedAgeBounds)
        page.family(name, "histogram", "Age of items at eviction, in seconds since they were written.")
        page.histogram(
            name,
            [],
            bounds: bounds.indices.dropLast().map { bounds[$0] * 1000 },
            counts: bounds.indices.map { store.evictedAges[$0] },
            sum: "\(store.evictedMilliseconds / 1000)"
        )
    }

    /// Adds the statistics of the traffic with each other member.
    private static func peers(_ members: [MemberView], _ shared: SharedState, _ page: inout Page) {
        // Names can repeat: a node that has lost its disk rejoins under the name of a member that is down.
        var names: Set<String> = []
        let members = (members.filter(\.record.isLiving) + members).filter { names.insert($0.record.name).inserted }
        let peers = Array(zip(members.map { [("peer", $0.record.name)] }, shared.statistics(of: members.map(\.number))))
        page.family(
            "henge_copy_wait_seconds",
            "histogram",
            "Seconds that writes waited for replication, by the peer whose replica acknowledged last."
        )
        for (labels, statistics) in peers { page.histogram("henge_copy_wait_seconds", labels, statistics.waits) }
        page.family(
            "henge_peer_transfer_bytes_total",
            "counter",
            "Bytes of slice data that this node sent to resync a peer, by peer."
        )
        for (labels, statistics) in peers {
            page.sample("henge_peer_transfer_bytes_total", labels, statistics.sentBytes)
        }
        page.family(
            "henge_copy_late_total",
            "counter",
            "Times that writes continued without a peer's replica because it acknowledged too late, by peer."
        )
        for member in members { page.sample("henge_copy_late_total", [("peer", member.record.name)], member.lateCount) }
        page.gauge(
            "henge_members_stopped",
            "Members that are down after a planned stop and are expected back within the re-replication delay.",
            UInt64(members.count(where: \.isExpectedBack))
        )
    }

    private static func upgrade(_ upgrade: UpgradeView, _ page: inout Page) {
        page.gauge(
            "henge_cluster_version",
            "Version of the network and disk formats that the cluster uses.",
            UInt64(upgrade.version.number)
        )
        page.gauge(
            "henge_supported_cluster_version",
            "Newest cluster version that this node's program supports.",
            UInt64(upgrade.supported.number)
        )
        page.gauge(
            "henge_upgrade_held",
            "1 while 'henge upgrade hold' suspends automatic finalization, otherwise 0.",
            upgrade.isHeld ? 1 : 0
        )
        page.family(
            "henge_upgrade_finalize_seconds",
            "gauge",
            "Seconds until the upgrade is finalized automatically; +Inf if none is pending, or it is blocked or held."
        )
        let remaining = upgrade.remainingMilliseconds.map { seconds(microseconds: $0 &* 1000) }
        page.sample("henge_upgrade_finalize_seconds", [], remaining ?? "+Inf")
    }

    private static func task(_ last: DrainTask?, _ page: inout Page) {
        let task = last?.state == .running ? last : nil
        page.gauge("henge_task_running", "1 while this node is being drained, otherwise 0.", task == nil ? 0 : 1)
        page.gauge(
            "henge_task_stalled",
            "1 if the drain of this node has made no progress for 10 seconds, otherwise 0.",
            task?.blocked.isEmpty == false ? 1 : 0
        )
        page.family(
            "henge_task_progress_ratio",
            "gauge",
            "Progress of this node's drain, from 0 to 1. It is 0 when no drain is running."
        )
        page.sample("henge_task_progress_ratio", [], task.map { Double($0.done) / Double(max(1, $0.total)) } ?? 0)
    }

    static func process(allowedBytes: Int, storeBytes: Int = 0, _ page: inout Page) {
        page.family("henge_clock_seconds", "gauge", "Wall-clock time of this node, in seconds since the Unix epoch.")
        page.sample("henge_clock_seconds", [], seconds(microseconds: SystemClock.read().unixMilliseconds * 1000))
        page.gauge(
            "henge_memory_allowed_bytes",
            "Memory available to the process, in bytes: the machine's memory, or the cgroup limit if that is lower.",
            UInt64(allowedBytes)
        )
        guard let resident = ResidentMemory.bytes(storeBytes: storeBytes) else { return }
        page.gauge(
            "process_resident_memory_bytes",
            "Resident memory of the process, including its whole store, in bytes.",
            UInt64(resident)
        )
    }

    /// `0.00025`, `1`.
    static func seconds(microseconds: UInt64) -> String {
        let digits = String(microseconds % 1_000_000)
        var fraction = String(repeating: "0", count: 6 - digits.count) + digits
        while fraction.last == "0" { fraction.removeLast() }
        return "\(microseconds / 1_000_000)" + (fraction.isEmpty ? "" : "." + fraction)
    }

    private static func cluster(
        _ snapshot: ClusterSnapshot,
        _ facts: NodeStatistics,
        _ counters: ShardCounters,
        _ encryption: EncryptionMetrics?,
        _ page: inout Page
    ) {
        page.family("henge_members", "gauge", "Cluster members known to this node, by lifecycle state and liveness.")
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
        page.family(
            "henge_ring_info",
            "gauge",
            "Always 1. The label is a hash of this node's ring; nodes that agree on the ring report the same hash."
        )
        page.sample("henge_ring_info", [("hash", hexadecimal(snapshot.ringHash))], 1)
        page.gauge("henge_ring_members", "Members in the hash ring, as this node sees it.", UInt64(snapshot.ringSize))
        page.gauge("henge_voters", "Members that vote in the cluster log (Raft).", UInt64(snapshot.voters.count))
        let isVoter = snapshot.members.contains { $0.isOwn && snapshot.voters.contains($0.record.name) }
        page.gauge("henge_voting", "1 if this node is one of the voters, otherwise 0.", UInt64(isVoter ? 1 : 0))
        page.gauge("henge_log_index", "Index of the last cluster log entry that this node applied.", snapshot.logIndex)
        page.counter(
            "henge_lives_ended_total",
            "Times this node was fenced by the cluster while its process was still running.",
            snapshot.outcomes.generationsEnded
        )
        page.counter(
            "henge_separations_total",
            "Times this node continued without a quorum and forked the cluster log (possible split brain).",
            snapshot.outcomes.separations
        )
        page.counter(
            "henge_recoveries_total",
            "Times this node continued with an empty cache because the quorum was permanently lost.",
            snapshot.outcomes.recoveries
        )
        page.counter(
            "henge_forks_detected_total",
            "Times this node discarded its cluster log and items because its log differed from the quorum's.",
            snapshot.outcomes.forksDetected
        )
        page.counter(
            "henge_ring_changes_total",
            "Changes of the hash ring that this node applied.",
            snapshot.outcomes.ringChanges
        )
        page.counter(
            "henge_ring_changes_coalesced_total",
            "Changes of ring membership that were merged into a later change.",
            snapshot.outcomes.ringChangesCoalesced
        )
        page.gauge(
            "henge_ring_brake",
            "1 while this node pauses rebalancing because many members failed at once or it is unhealthy, otherwise 0.",
            snapshot.rebalancePause == nil ? 0 : 1
        )
        page.gauge(
            "henge_disk_failed",
            "1 if this node stopped voting because it cannot write the cluster log to disk, otherwise 0.",
            snapshot.members.contains { $0.isOwn && $0.report.hasDiskFailed } ? 1 : 0
        )
        page.gauge(
            "henge_members_damped",
            "Members that rejoined and are temporarily kept out of the ring by flap damping.",
            UInt64(snapshot.members.count { $0.record.isDamped })
        )
        page.family(
            "henge_slices",
            "gauge",
            "Slices in the cluster, by state. 'moving' means rebalancing and 'short' means under-replicated."
        )
        let conditions = [
            ("settled", snapshot.settled), ("moving", snapshot.moving), ("short", snapshot.underReplicated),
            ("unavailable", snapshot.unavailable),
        ]
        for (state, count) in conditions { page.sample("henge_slices", [("state", state)], UInt64(count)) }
        let own = snapshot.members.first { $0.isOwn }
        page.family(
            "henge_log_sync_seconds",
            "gauge",
            "Recent time that this node needed to sync the cluster log to disk, in seconds. From 0.1 the disk is slow."
        )
        let syncMilliseconds = UInt64(own?.report.syncMilliseconds ?? 0)
        page.sample("henge_log_sync_seconds", [], seconds(microseconds: syncMilliseconds * 1000))
        page.family(
            "henge_slices_owned",
            "gauge",
            "Slices on this node, by role. 'holder' counts primaries; 'copy' counts primaries and replicas."
        )
        page.sample("henge_slices_owned", [("role", "holder")], UInt64(own?.report.primaries ?? 0))
        page.sample("henge_slices_owned", [("role", "copy")], UInt64(own?.report.storedSlices ?? 0))
        page.gauge(
            "henge_serving_lease",
            "1 while this node has the lease that it needs to serve requests, otherwise 0.",
            snapshot.hasLease ? 1 : 0
        )
        page.counter("henge_slices_begun_total", "Slices for which this node became the primary.", counters.begun)
        page.counter(
            "henge_slices_handed_over_total",
            "Slices that this node handed off to a new primary.",
            counters.handedOff
        )
        page.counter(
            "henge_slices_lost_total",
            "Slices for which this node stopped being the primary without a handoff.",
            counters.lost
        )
        page.counter(
            "henge_slices_emptied_total",
            "Slices whose stale items this node discarded because every up-to-date replica was lost.",
            counters.emptied
        )
        page.counter(
            "henge_leases_lost_total",
            "Times this node lost the lease that it needs to serve requests.",
            snapshot.outcomes.leasesLost
        )
        page.counter(
            "henge_stalls_total",
            "Times this node detected that its process had been paused.",
            snapshot.outcomes.stalls
        )
        page.counter(
            "henge_transfer_bytes_total",
            "Bytes of slice data that this node sent to resync replicas.",
            counters.snapshotBytes
        )
        page.counter(
            "henge_slices_learned_total",
            "Slices that this node resynced from their primary.",
            counters.resynced
        )
        page.counter(
            "henge_stream_sum_mismatches_total",
            "Replication checksum mismatches on this node, each of which forces a slice to resync. Should stay 0.",
            counters.sumMismatches
        )
        page.counter(
            "henge_throttled_requests_total",
            "Times this node, as primary, made a request wait because too many bytes were queued for its replicas.",
            counters.throttledRequests
        )
        page.counter(
            "henge_doubtful_deletes_total",
            "Kept deletes that left an item alone, because the clocks could not tell whether it was older.",
            counters.doubtfulDeletes
        )
        page.counter(
            "henge_reorder_overflows_total",
            "Replication streams that this node restarted because too many of their entries arrived out of order.",
            counters.earlyOverflows
        )
        page.counter(
            "henge_copy_reads_total",
            "Reads that this node served from its own replicas (--reads nearest).",
            counters.replicaReads
        )
        page.family(
            "henge_access_hints_total",
            "counter",
            "Access hints, by result. A primary sends them so that its replicas do not evict recently read items."
        )
        let hints = [
            ("sent", counters.accessesSent), ("received", counters.accessesReceived),
            ("ignored", counters.accessesIgnored),
            ("dropped", counters.accessesDropped + facts.store.accessesDropped),
        ]
        for (result, count) in hints { page.sample("henge_access_hints_total", [("result", result)], count) }
        page.addResyncs(facts, counters)
        page.family(
            "henge_write_wait_max_seconds",
            "gauge",
            "Longest time that a write has waited for its replicas since this node started, in seconds."
        )
        page.sample(
            "henge_write_wait_max_seconds",
            [],
            seconds(microseconds: facts.longestPauseNanoseconds / 1000)
        )
        let gossip = snapshot.membership
        page.family(
            "henge_gossip_messages_total",
            "counter",
            "Gossip messages that this node received and sent, by direction."
        )
        page.sample("henge_gossip_messages_total", [("direction", "in")], gossip.datagramsReceived)
        page.sample("henge_gossip_messages_total", [("direction", "out")], gossip.datagramsSent)
        page.counter(
            "henge_gossip_streamed_total",
            "Gossip messages sent over TCP: probe retries, and all messages to peers that UDP does not reach.",
            gossip.streamsSent
        )
        page.counter(
            "henge_gossip_probes_rescued_total",
            "Gossip probes that got a reply over TCP but not over UDP.",
            gossip.probesRescued
        )
        page.gauge(
            "henge_gossip_streamed_addresses",
            "Peer addresses that get gossip over TCP because UDP is blocked. 'henge doctor' shows the ports to open.",
            UInt64(snapshot.streamedCount)
        )
        page.family(
            "henge_gossip_inbox_age_max_seconds",
            "gauge",
            "Longest wait of a gossip message before this node read it, in seconds. Above 0.125 the node is slow."
        )
        page.sample(
            "henge_gossip_inbox_age_max_seconds",
            [],
            seconds(microseconds: UInt64(gossip.inboxAgeMaxMicroseconds))
        )
        page.counter(
            "henge_gossip_read_late_total",
            """
            Gossip messages that waited unread for over a quarter of the probe interval, a sign that \
            this node is slow.
            """,
            gossip.datagramsReadLate
        )
        page.family(
            "henge_gossip_limited_total",
            "counter",
            """
            Times gossip hit a limit: state pulls per second, bytes of news per second, member records \
            or update retries.
            """
        )
        page.sample("henge_gossip_limited_total", [("limit", "pulls")], gossip.pullsSuppressed)
        page.sample("henge_gossip_limited_total", [("limit", "news")], gossip.gossipHeldBack)
        page.sample("henge_gossip_limited_total", [("limit", "records")], gossip.recordsRefused)
        page.sample("henge_gossip_limited_total", [("limit", "updates")], gossip.updatesAbandoned)
        page.counter(
            "henge_gossip_suspicions_total",
            "Times this node suspected that another member had failed.",
            gossip.suspicions
        )
        page.counter(
            "henge_dampings_total",
            "Times this node rejoined and was temporarily kept out of the ring by flap damping.",
            gossip.dampings
        )
        page.family("henge_membership_events_total", "counter", "Membership events that this node observed, by type.")
        for kind in MembershipEvent.Kind.allCases {
            page.sample(
                "henge_membership_events_total",
                [("type", kind.rawValue)],
                snapshot.journal.count(of: kind)
            )
        }
        page.family(
            "henge_gossip_rejected_total",
            "counter",
            "Gossip messages rejected, by reason: malformed, from another cluster, or addressed to another node."
        )
        page.sample("henge_gossip_rejected_total", [("reason", "malformed")], gossip.malformed)
        page.sample("henge_gossip_rejected_total", [("reason", "foreign")], gossip.foreignCluster)
        page.sample("henge_gossip_rejected_total", [("reason", "target")], gossip.wrongTarget)
        if let encryption { Self.encryption(encryption, snapshot.keyRing, &page) }
    }

    private static func encryption(_ statistics: EncryptionMetrics, _ keyRing: KeyRingView?, _ page: inout Page) {
        page.family(
            "henge_sealing_packets_total",
            "counter",
            "Encrypted gossip packets received and sent, by direction. Present only with a cluster key."
        )
        page.sample("henge_sealing_packets_total", [("direction", "in")], statistics.gossip.decrypted)
        page.sample("henge_sealing_packets_total", [("direction", "out")], statistics.gossip.encrypted)
        page.family(
            "henge_sealing_refused_total",
            "counter",
            "Gossip packets and peer connections rejected by the encryption layer. Present only with a cluster key."
        )
        for cause in EncryptionRefusal.allCases where cause != .sealed {
            page.sample(
                "henge_sealing_refused_total",
                [("kind", "packet"), ("cause", cause.rawValue)],
                statistics.gossip.refused[cause] ?? 0
            )
            page.sample(
                "henge_sealing_refused_total",
                [("kind", "connection"), ("cause", cause.rawValue)],
                statistics.connectionsRefused[cause] ?? 0
            )
        }
        page.counter(
            "henge_sealing_unsent_total",
            "Gossip packets dropped while an encryption session was being set up. Present only with a cluster key.",
            statistics.gossip.unsent
        )
        page.gauge(
            "henge_sealing_sessions",
            """
            Gossip encryption sessions with peers, at most \(GossipEncryptor.sessionsMax). Present only \
            with a cluster key.
            """,
            UInt64(statistics.sessions)
        )
        guard let keyRing else { return }
        page.gauge(
            "henge_cluster_keys",
            "Cluster keys installed on this node, at most \(KeyRing.keysMax). Present only with a cluster key.",
            UInt64(keyRing.keys.count)
        )
        page.family(
            "henge_cluster_key_members",
            "gauge",
            "Members by the id of the cluster key that they encrypt with. Present only with a cluster key."
        )
        for key in keyRing.keys {
            let count = keyRing.members.count { $0.keys?.first == key }
            page.sample("henge_cluster_key_members", [("key", key.description)], UInt64(count))
        }
    }

    /// Builds the text of the response.
    struct Page {
        var text = ""

        mutating func family(_ name: String, _ kind: String, _ help: String) {
            text += "# HELP \(name) \(help)\n# TYPE \(name) \(kind)\n"
        }

        mutating func sample(_ name: String, _ labels: [(String, String)], _ value: some CustomStringConvertible) {
            let list = labels.map { "\($0.0)=\"\(Self.escaped($0.1))\"" }.joined(separator: ",")
            text += list.isEmpty ? "\(name) \(value)\n" : "\(name){\(list)} \(value)\n"
        }

        /// A label's value as the exposition format needs it.
        private static func escaped(_ value: String) -> String {
            var result = ""
            for scalar in value.unicodeScalars {
                if scalar == "\\" || scalar == "\"" || scalar == "\n" { result += "\\" }
                result.unicodeScalars.append(scalar == "\n" ? "n" : scalar)
            }
            return result
        }

        /// `bounds` are in microseconds, `counts` are cumulative and end with the total, and `sum` is in seconds.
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
