import CacheNode
import ClusterControl
import ClusterCore
package import Logging
import Membership
package import NodeRuntime
import Synchronization

/// Turns a node's events into log lines.
package final class EventLog: Sendable {
    private let logger: Logger
    /// The data directory, which some lines name.
    private let directory: String
    /// The node serves and is not about to end.
    private let isSettled = Atomic<Bool>(false)

    package init(logger: Logger, dataDirectory: String) {
        self.logger = logger
        directory = dataDirectory
    }

    package func serving() {
        isSettled.store(true, ordering: .relaxed)
        logger.notice("serving clients")
    }

    package func stopping() {
        isSettled.store(false, ordering: .relaxed)
        logger.notice("stopping")
    }

    package func exitingAtOnce() {
        logger.warning("second signal received; exiting immediately")
    }

    package func log(_ event: NodeEvent) {
        switch event {
        case .drainRefused(let reason):
            logger.warning("drain refused; stopping without a drain", metadata: ["reason": "\(reason)"])
        case .acceptPaused(let reason):
            logger.warning("temporarily not accepting connections", metadata: ["reason": "\(reason)"])
        case .fewDescriptors(let limit, let wanted):
            logger.warning(
                "the open file limit is below max-connections: raise LimitNOFILE or ulimit -n",
                metadata: ["limit": "\(limit)", "wanted": "\(wanted)"]
            )
        case .refused(let cause, let address):
            logger.warning(
                "rejected packets or connections from a non-member or a node with different cluster keys",
                metadata: ["cause": "\(cause)", "address": "\(address)"]
            )
        case .loginsRefused(let count, let last):
            logger.warning(
                "client authentication failed: wrong user name or password, or a client that does not log in",
                metadata: ["count": "\(count)", "last-from": "\(last)"]
            )
        case .pathChanged(let name, let relay):
            if let relay {
                logger.warning(
                    "the link to a member is broken, so a third member relays; check the firewall, routes and MTU",
                    metadata: ["member": "\(name)", "relay": "\(relay)"]
                )
            } else {
                logger.notice("connections to a member are no longer relayed", metadata: ["member": "\(name)"])
            }
        case .refusedByNode(let name, let address):
            logger.error(
                "a node refuses this gateway, so requests for its keys fail; check its gateway keys and its link limit",
                metadata: ["member": "\(name)", "address": "\(address)"]
            )
        case .gatewayTimeouts(let address):
            logger.warning("a gateway reports that requests have timed out", metadata: ["address": "\(address)"])
        case .refusedWithoutKey:
            logger.warning(
                "refused a node or gateway: clients are restricted here, so others need a key; pass --cluster-key-file"
            )
        case .control(let event): log(event)
        }
    }

    private func log(_ event: ControlEvent) {
        switch event {
        case .membership(let event): log(event)
        case .formed: logger.notice("bootstrapped a new cluster")
        case .resumed: logger.notice("resumed an existing cluster")
        case .joinedExisting: logger.notice("joined a cluster")
        case .up: logger.notice("up: all slices resynced")
        case .seeking(let text): logger.notice("not part of a cluster yet", metadata: ["reason": "\(text)"])
        case .leaseGained: logger.info("serving lease acquired")
        case .leaseLost:
            // A node gives up its lease on purpose when it starts, stops or drains.
            if isSettled.load(ordering: .relaxed) {
                logger.warning("serving lease lost: no quorum")
            } else {
                logger.info("serving lease ended")
            }
        case .ringChanged(let hash, let members):
            logger.info("ring changed", metadata: ["ring": "\(hexadecimal(hash))", "members": "\(members)"])
        case .replaced(let name, let newcomer):
            logger.info(
                "a new member replaces a crashed one; re-replication starts now",
                metadata: ["member": "\(name)", "replacement": "\(newcomer)"]
            )
        case .forgetsAbsent(let name):
            logger.notice(
                "forgetting a member that has been down for cluster.forget-after",
                metadata: ["member": "\(name)"]
            )
        case .late(let name):
            logger.info(
                "replica on \(name) is lagging; writes wait until it catches up or is removed",
                metadata: ["member": "\(name)"]
            )
        case .lifeEnded: logger.warning("this node was fenced; rejoining in a new generation with its local data")
        case .separated:
            logger.warning(
                "no quorum; forking the cluster log and continuing with the reachable nodes (possible split brain)"
            )
        case .rejoins: logger.warning("split brain healed; discarding local data and rejoining the other side")
        case .joinsOlderCluster:
            logger.warning("found an older cluster with the same name and key; discarding local data and joining it")
        case .forkDetected(let name):
            logger.warning(
                "forked log: this node's cluster log differs from the quorum's; discarding it and all items, and rejoining",
                metadata: ["member": "\(name)"]
            )
        case .recovered:
            logger.warning("the quorum is permanently lost; the cluster continues with all slices empty")
        case .logUnreadable(let reason):
            logger.error(
                "cannot read the cluster log; this node neither serves nor votes until it is upgraded",
                metadata: ["reason": "\(reason)"]
            )
        case .finalized(let version):
            logger.notice(
                "upgrade finalized; older programs can no longer join the cluster",
                metadata: ["cluster-version": "\(version)"]
            )
        case .settingsChanged(let settings):
            logger.notice(
                "cluster settings changed",
                metadata: [
                    "replicas": "\(settings.replicas)", "partition": "\(settings.partition.rawValue)",
                    "fence-delay": "\(settings.fenceDelayMilliseconds)ms",
                    "cas-bits": settings.hasShortUniques ? "32" : "64",
                    "cache-aside": settings.cacheAside.isProtecting
                        ? "\(settings.cacheAside.prefixes.joined(separator: ","))" : "off",
                    "cache-aside.wait": "\(settings.cacheAside.waitMilliseconds)ms",
                    "cache-aside.no-wait": .string(settings.cacheAside.noWaitPrefixes.joined(separator: ",")),
                    "cache-aside.window": "\(settings.cacheAside.windowMilliseconds)ms",
                    "cache-aside.hold-off": "\(settings.cacheAside.holdOffMilliseconds)ms",
                    "cache-aside.except": .string(settings.cacheAside.exceptions.joined(separator: ",")),
                    "cache-aside.observe": .string(settings.cacheAside.observed.joined(separator: ",")),
                    "sessions.prefixes": .string(settings.sessions.prefixes.joined(separator: ",")),
                    "reserve": .string(settings.reservations.text),
                    "after-outage": "\(settings.afterOutage.rawValue)",
                ]
            )
        case .settingsDiffer(let difference):
            logger.warning(
                "this node's settings differ from the cluster's; following the cluster's",
                metadata: ["difference": "\(difference)"]
            )
        case .reservationsSuspended:
            logger.warning("reservations are suspended while a member has a disk tier; 'henge status' names it")
        case .application(let name, let isAdmitted):
            logger.notice(isAdmitted ? "application admitted" : "application revoked", metadata: ["name": "\(name)"])
        case .logFailed:
            logger.error(
                "cannot write the cluster log to disk; this node does not vote until the disk is repaired or has space",
                metadata: ["data-dir": "\(directory)"]
            )
        case .drainStarted(let slices):
            isSettled.store(false, ordering: .relaxed)
            logger.notice("draining", metadata: ["slices": "\(slices)"])
        case .drainCancelled:
            isSettled.store(true, ordering: .relaxed)
            logger.notice("drain cancelled")
        case .drainBlocked(let reason): logger.warning("drain blocked: \(reason)")
        case .drained: logger.notice("drained")
        case .handingOver(let slices): logger.notice("handing off slices", metadata: ["slices": "\(slices)"])
        case .leftBehind(let slices):
            logger.warning("stopping before all slices were handed off", metadata: ["slices": "\(slices)"])
        case .quarantined(let name, let evidence):
            logger.warning("a sick node was quarantined", metadata: ["member": "\(name)", "evidence": "\(evidence)"])
        case .quarantineEnded(let name): logger.notice("a quarantine has ended", metadata: ["member": "\(name)"])
        case .keptItemsDiscarded(let reason):
            logger.warning("starting empty: the previous items cannot be used", metadata: ["reason": "\(reason)"])
        case .stalled(let milliseconds):
            logger.warning("the process was paused", metadata: ["milliseconds": "\(milliseconds)"])
        }
    }

    private func log(_ event: MembershipEvent) {
        switch event {
        case .joined(let record):
            logger.notice(
                "member \(record.name) joined",
                metadata: ["member": "\(record.name)", "id": "\(record.id)", "cluster": "\(record.cluster)"]
            )
        case .restarted(let record):
            logger.notice(
                "member \(record.name) restarted",
                metadata: ["member": "\(record.name)", "cluster": "\(record.cluster)"]
            )
        case .stopped(let name): logger.notice("member \(name) stopped", metadata: ["member": "\(name)"])
        case .drainBegan(let name, let task, let caller):
            logger.notice(
                "drain of \(name) began",
                metadata: ["member": "\(name)", "task": "\(task)", "by": "\(caller)"]
            )
        case .impairment(let kind, let name, let evidence):
            // Quarantines and relays are logged where they take effect.
            guard kind == .sick, let evidence else { break }
            logger.warning("\(name) is sick", metadata: ["member": "\(name)", "evidence": "\(evidence)"])
        case .outageEnded(let isFlushed, let summary):
            logger.log(
                level: isFlushed ? .warning : .notice,
                "an outage has ended",
                metadata: ["outcome": "\(summary)"]
            )
        case .evicting(let absent, let percent):
            logger.warning(
                "re-replication evicts items, because the remaining nodes lack the room",
                metadata: ["absent": "\(absent)", "estimated-percent": "\(percent)"]
            )
        case .drainEnded(let name, let task, let result):
            logger.notice(
                "drain of \(name) ended",
                metadata: ["member": "\(name)", "task": "\(task)", "result": "\(result)"]
            )
        case .suspected(_, let name, _): logger.info("member \(name) suspected", metadata: ["member": "\(name)"])
        case .refuted(_, let name): logger.info("member \(name) is alive", metadata: ["member": "\(name)"])
        case .down(_, let name): logger.warning("member \(name) is down", metadata: ["member": "\(name)"])
        case .left(_, let name): logger.notice("member \(name) left", metadata: ["member": "\(name)"])
        case .forgotten(_, let name): logger.notice("member \(name) forgotten", metadata: ["member": "\(name)"])
        case .refutedOwn: logger.info("refuted a suspicion of this node")
        case .rejectedStranger(let stranger):
            logger.warning(
                "ignoring a node of another cluster with the same name; give each cluster its own cluster.name",
                metadata: ["name": "\(stranger.name)", "endpoint": "\(stranger.endpoint)"]
            )
        case .rejectedCluster(let name, let endpoint):
            logger.warning(
                "rejected a node from another cluster",
                metadata: ["cluster-name": "\(name)", "endpoint": "\(endpoint)"]
            )
        case .rejectedName(let name, let endpoint):
            logger.warning(
                "rejected a node: its name is already in use",
                metadata: ["name": "\(name)", "endpoint": "\(endpoint)"]
            )
        case .rejectedVersion(let name, let endpoint, let supported, let required):
            logger.warning(
                "refused a node whose program is too old for this cluster; upgrade that node",
                metadata: [
                    "name": "\(name)", "endpoint": "\(endpoint)", "supported": "\(supported)",
                    "required": "\(required)",
                ]
            )
        case .damped(_, let name):
            logger.notice(
                "member \(name) is temporarily kept out of the ring (damping): it was marked down recently",
                metadata: ["member": "\(name)"]
            )
        case .undamped(_, let name):
            logger.notice("member \(name) may rejoin the ring: damping ended", metadata: ["member": "\(name)"])
        case .braked(let lost, let ringSize):
            logger.warning(
                "rebalancing paused: down members stay in the ring; resume with 'henge brake release'",
                metadata: [
                    "reason": lost.isEmpty
                        ? "this node is unhealthy"
                        : "\(lost.joined(separator: ", ")) of \(ringSize) members became unreachable at the same time"
                ]
            )
        case .brakeEnded(let end):
            logger.notice("rebalancing resumed: down members are removed from the ring", metadata: ["reason": "\(end)"])
        case .stalled(let milliseconds):
            logger.warning("gossip was paused", metadata: ["milliseconds": "\(milliseconds)"])
        case .datagramsBlocked(let name, let endpoint):
            logger.warning(
                "UDP is blocked, but TCP works: open the cluster port for both, or pass --gossip tcp on all nodes",
                metadata: ["member": "\(name ?? "-")", "endpoint": "\(endpoint)"]
            )
        case .datagramsPass(let name, let endpoint):
            logger.notice("UDP works again", metadata: ["member": "\(name ?? "-")", "endpoint": "\(endpoint)"])
        case .keysChanged(let ids): logger.notice("cluster keys changed", metadata: ["keys": "\(ids)"])
        }
    }
}
