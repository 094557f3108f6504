package import ClusterControl
package import ClusterCore
import Dispatch
package import Encryption
package import HengeCommands
package import Logging
import NodeRuntime
package import Raft
package import Reactor

/// A node's files (identity, cluster log and keyring) and the queues that write them.
package final class NodeFiles: NodeStorage {
    private let directory: String
    private let data: DataDirectory
    private let logger: Logger
    /// Saving waits for the disk, which the control thread, and with it the serving lease, must not.
    private let disk = DispatchQueue(label: "henge.identity")
    /// The cluster log waits for nothing else.
    private let logDisk = DispatchQueue(label: "henge.log")

    /// Stores the node's next generation and its keys, so call it only when nothing can refuse the start any more. Every
    /// error has exit code 2.
    ///
    /// - Parameter lock: what `DirectoryLock.takeExisting` returned before the contents were read.
    package init(_ contents: DirectoryContents, lock: Int32?, keyRing: KeyRing?, logger: Logger) throws(CommandError) {
        data = try DataDirectory(contents, lock: lock, keyRing: keyRing, logger: logger)
        directory = contents.path
        self.logger = logger
    }

    // MARK: - Before the node starts

    private var identity: NodeIdentity { data.identity.value }

    /// The node, with the newest generation that it has drawn.
    package var nodeGeneration: NodeGeneration { identity.nodeGeneration }

    /// The descriptor that holds the directory's lock.
    package var lock: Int32 { data.lock }

    package var storedLog: StoredLog { data.log.stored }

    // MARK: - While the node runs

    package func remember(sawThree: Bool, peers: [Endpoint]) {
        let texts = peers.map(\.description).sorted()
        update { identity in
            // A cluster of one that others have left still knows them: forgetting is worth nothing.
            if texts.isEmpty, identity.sawThree == sawThree { return }
            identity.sawThree = sawThree
            identity.peers = texts
        }
    }

    package func keep(_ memory: ClusterMemory) {
        update { $0.memory = memory }
    }

    package func resetRestartCount() {
        update { $0.restarts = 0 }
    }

    /// Changes `node.json` without waiting for the disk.
    private func update(_ change: (inout NodeIdentity) -> Void) {
        guard data.identity.change(change) else { return }
        disk.async { [identity = data.identity, logger] in
            do {
                try identity.save()
            } catch {
                logger.error("cannot save the known cluster members", metadata: ["error": "\(error)"])
            }
        }
    }

    package func store(_ version: ClusterVersion) {
        logDisk.async { [identity = data.identity, logFile = data.log, logger] in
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

    package func store(_ keyRing: [UInt8], done: @escaping @Sendable (Bool) -> Void) {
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

    package func store(_ write: LogWrite, done: @escaping @Sendable (Bool) -> Void) {
        logDisk.async { [logFile = data.log, logger] in done(logFile.write(write) { Self.report($0, to: logger) }) }
    }

    package func replaceLog(by stored: StoredLog, done: @escaping @Sendable (Bool) -> Void) {
        logDisk.async { [disk, logFile = data.log, logger] in
            // `ClusterMemory.hasUnreportedWrites` must be on disk before the old log is gone.
            disk.sync {}
            done(logFile.replace(by: stored) { Self.report($0, to: logger) })
        }
    }

    private static func report(_ error: SystemError, to logger: Logger) {
        logger.error("cannot save the cluster log", metadata: ["error": "\(error)"])
    }

    package func beginGeneration(done: @escaping @Sendable (UInt64) -> Void) {
        var drawn: UInt64 = 0
        data.identity.change {
            $0.raiseGeneration()
            drawn = $0.generation
        }
        disk.async { [identity = data.identity, logger, generation = drawn] in
            do {
                try identity.save()
            } catch {
                // The clock makes the next start's generation higher all the same.
                logger.error("cannot save the node's generation", metadata: ["error": "\(error)"])
            }
            done(generation)
        }
    }

    /// Stores a generation for the next process, so that it does not need the disk. Waits for that.
    package func reserveGeneration() throws(SystemError) -> UInt64 {
        var generation: UInt64 = 0
        data.identity.change {
            $0.raiseGeneration()
            generation = $0.generation
        }
        try data.identity.save()
        return generation
    }

    // MARK: - After the node has ended

    /// Returns when everything that was to be remembered is on disk.
    package func finishSaving() {
        disk.sync {}
        logDisk.sync {}
        // After a failed save, a saved store would name a generation that the disk does not have.
        try? data.identity.save()
    }

    /// Prepares the data directory for a start as a new node. Throws if the node must not restart itself.
    package func reset(_ reason: NewIdentity, hasKeyFile: Bool) throws(CommandError) {
        let cause =
            switch reason {
            case .clone(let original): "the data directory is a clone: the node at \(original) runs with the same id"
            case .superseded: "the data directory is outdated: the cluster knows a higher generation of this node's id"
            }
        logger.warning(
            "restarting as a new node",
            metadata: ["cause": "\(cause)", "old-id": "\(identity.id)"]
        )
        let mayRestart: Bool
        do throws(SystemError) {
            mayRestart = try data.reset(reason, hasKeyFile: hasKeyFile)
        } catch {
            throw CommandError(.usage, "\(cause), and the node cannot take a new id: \(error)")
        }
        guard mayRestart else {
            throw CommandError(
                .usage,
                """
                \(cause); giving up after \(DataDirectory.restartsMax) restarts with a new id: make sure that nothing \
                copies or restores \(directory), then start henge again
                """
            )
        }
    }
}
