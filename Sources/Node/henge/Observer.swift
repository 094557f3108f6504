import AdminServer
import CacheNode
import ClusterControl
import ClusterCore
import Dispatch
import Glibc
import Logging
import Membership
import NodeRuntime
import PeerProtocol
import Raft
import Settings
import Synchronization
import SystemdSupport

/// Turns a node's news into log lines, words to the service manager, and what is kept for the next start.
final class Observer: NodeObserver {
    private let logger: Logger
    private let notifier: ServiceNotifier
    private let identity: IdentityFile
    /// Saving waits for the disk, which the control thread, and with it the serving lease, must not.
    private let disk = DispatchQueue(label: "henge.identity")
    private let directory: String
    /// What the service manager hears first of a stop.
    private let stopStatus: String
    private let logFile: LogFile
    private let running: RunningSettings
    private let router = Mutex<AdminRouter?>(nil)
    /// The node serves and is not about to end.
    private let isSettled = Atomic<Bool>(false)
    /// The cluster log waits for nothing else.
    private let logDisk = DispatchQueue(label: "henge.log")

    init(
        logger: Logger,
        notifier: ServiceNotifier,
        data: DataDirectory,
        running: RunningSettings,
        settings: NodeSettings
    ) {
        self.running = running
        logFile = data.log
        self.logger = logger
        self.notifier = notifier
        identity = data.identity
        directory = settings.dataDirectory
        stopStatus =
            switch settings.onStop {
            case .handOver: "handing off slices"
            case .drain: "draining"
            case .none: "stopping"
            }
    }

    func remember(sawThree: Bool, peers: [Endpoint]) {
        let texts = peers.map(\.description).sorted()
        update { identity in
            // A cluster of one that others have left still knows them: forgetting is worth nothing.
            if texts.isEmpty, identity.sawThree == sawThree { return }
            identity.sawThree = sawThree
            identity.peers = texts
        }
    }

    func keep(_ memory: ClusterMemory) {
        update { $0.memory = memory }
    }

    /// Changes `node.json` without waiting for the disk.
    private func update(_ change: (inout NodeIdentity) -> Void) {
        guard identity.change(change) else { return }
        disk.async { [identity, logger] in
            do {
                try identity.save()
            } catch {
                logger.error("cannot save the known cluster members", metadata: ["error": "\(error)"])
            }
        }
    }

    func store(_ version: ClusterVersion) {
        logDisk.async { [identity, logFile, logger] in
            // The version is lowered only after the log was cleared, and that may have failed.
            if version < identity.value.version, logFile.hasFailed { return }
            identity.change { $0.version = version }
            do {
                try identity.save()
            } catch {
                // An older program could still open the directory, and would overwrite a log that it cannot read.
                logFile.disable()
                logger.error(
                    "cannot save the cluster version; repair the disk and restart this node",
                    metadata: ["error": "\(error)"]
                )
            }
        }
    }

    func store(_ keyRing: [UInt8], done: @escaping @Sendable (Bool) -> Void) {
        disk.async { [directory, logger] in
            do {
                try KeyRingFile.save(keyRing, in: directory)
                done(true)
            } catch {
                logger.error(
                    "cannot save the cluster keys; the key change is not applied on this node",
                    metadata: ["error": "\(error)"]
                )
                done(false)
            }
        }
    }

    func store(_ write: LogWrite, done: @escaping @Sendable (Bool) -> Void) {
        logDisk.async { [logFile] in done(logFile.write(write)) }
    }

    func replaceLog(by stored: StoredLog, done: @escaping @Sendable (Bool) -> Void) {
        logDisk.async { [logFile] in done(logFile.replace(by: stored)) }
    }

    func reload(_ done: @escaping @Sendable (LiveSettings?) -> Void) {
        running.reload { result in done(try? result.get().live) }
    }

    /// From now on this answers what other members ask.
    func answers(by router: AdminRouter) { self.router.withLock { $0 = router } }

    func answer(_ target: String, done: @escaping @Sendable (PeerAnswer) -> Void) {
        guard let router = router.withLock({ $0 }) else {
            done(PeerAnswer(status: 503, body: []))
            return
        }
        Task {
            let answer = await router.answer(member: target)
            done(PeerAnswer(status: UInt16(answer.status), body: answer.body))
        }
    }

    func beginLife(done: @escaping @Sendable (UInt64) -> Void) {
        identity.change { $0.raiseGeneration() }
        let generation = identity.value.generation
        disk.async { [identity, logger] in
            do {
                try identity.save()
            } catch {
                // The clock makes the next start's generation higher all the same.
                logger.error("cannot save the node's generation", metadata: ["error": "\(error)"])
            }
            done(generation)
        }
    }

    /// Returns when everything that was to be remembered is on disk.
    func finishSaving() {
        disk.sync {}
        logDisk.sync {}
    }

    func clientsOpened() {
        isSettled.store(true, ordering: .relaxed)
        update { $0.restarts = 0 }
        logger.notice("serving clients")
        notifier.status("serving")
    }

    func stopping() {
        isSettled.store(false, ordering: .relaxed)
        logger.notice("stopping")
        notifier.stopping(status: stopStatus)
    }

    func endsAtOnce() {
        logger.warning("second signal received; exiting immediately")
        _exit(1)
    }

    func log(_ event: NodeEvent) {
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
                "client authentication failed: wrong user name or password",
                metadata: ["count": "\(count)", "last-from": "\(last)"]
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
            // Whoever starts, stops or drains gives it up.
            if isSettled.load(ordering: .relaxed) {
                logger.warning("serving lease lost: no quorum")
            } else {
                logger.info("serving lease ended")
            }
        case .ringChanged(let hash, let members):
            logger.info("ring changed", metadata: ["ring": "\(hexadecimal(hash))", "members": "\(members)"])
        case .late(let name):
            logger.info("replica on \(name) is lagging; writes continue without it", metadata: ["member": "\(name)"])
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
        case .settingsChanged(let replicas, let partition):
            logger.notice(
                "cluster settings changed",
                metadata: ["replicas": "\(replicas)", "partition": "\(partition.rawValue)"]
            )
        case .settingsDiffer(let difference):
            logger.warning(
                "this node's settings differ from the cluster's; following the cluster's",
                metadata: ["difference": "\(difference)"]
            )
        case .logFailed:
            logger.error(
                "cannot write the cluster log to disk; this node does not vote until it is restarted",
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
        case .rejectedCluster(let name, let endpoint):
            logger.warning(
                "rejected a node from another cluster",
                metadata: ["cluster-name": "\(name)", "endpoint": "\(endpoint)"]
            )
        case .configurationDiffers(let name, let endpoint, let difference):
            logger.error(
                "settings that must match on all nodes differ",
                metadata: ["member": "\(name)", "endpoint": "\(endpoint)", "difference": "\(difference)"]
            )
        case .rejectedName(let name, let endpoint):
            logger.warning(
                "rejected a node: its name is already in use",
                metadata: ["name": "\(name)", "endpoint": "\(endpoint)"]
            )
        case .rejectedVersion(let name, let endpoint, let supported, let required):
            logger.warning(
                "refused a node whose program does not support the cluster version; upgrade that node",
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
