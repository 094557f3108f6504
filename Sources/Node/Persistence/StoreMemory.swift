package import CacheNode
package import CacheStore
package import ClusterCore
import Dispatch
package import Logging
package import NodeRuntime
package import Reactor
package import Settings
import Synchronization

/// The store's memory while the process runs, and where it goes at the end.
package final class StoreMemory: Sendable {
    package let layout: StoreLayout
    /// Nil if the store is in private memory, and cannot be kept.
    package let arena: SharedArena?
    /// Nil without a disk tier.
    package let disk: DiskTier?
    private let file: SavedStore
    private let saver: StoreSaver
    /// Of the saved store, as long as its file is kept.
    private let loaded: Mutex<SavedStore.Header?>
    private let fileQueue = DispatchQueue(label: "henge.saved-store")
    private let logger: Logger
    private let checkpoint = Mutex<StoreCheckpoint?>(nil)
    private let passed = Mutex<RestartManifest.Store?>(nil)

    package init(
        _ opened: StoreOpener.Opened,
        disk: DiskTier? = nil,
        _ settings: NodeSettings,
        _ configuration: StoreConfiguration,
        logger: Logger
    ) {
        self.disk = disk
        layout = opened.layout
        arena = opened.arena
        file = SavedStore(in: settings.dataDirectory)
        loaded = Mutex(opened.header)
        self.logger = logger
        saver = StoreSaver(directory: settings.dataDirectory, configuration: configuration, logger: logger)
        if settings.savesOnStop, !settings.isWitness { saver.warnIfShortOfSpace(loadedBytes: file.takenBytes) }
    }

    /// The node is in its cluster, so the file of the saved store is outdated. Returns at once.
    package func discardLoadedFile() {
        if loaded.withLock({ $0.take() }) != nil { fileQueue.async { self.file.discard() } }
    }

    /// Leaves the file of the saved store to the next start if the node has not used its items, and otherwise removes it.
    package func releaseLoadedFile(isUnused: Bool, as nodeGeneration: NodeGeneration) {
        guard let header = loaded.withLock({ $0.take() }) else { return }
        guard isUnused else { return file.discard() }
        do throws(SystemError) {
            try file.putBack(header, as: nodeGeneration)
            logger.notice("kept the saved store, because the node has not joined its cluster")
        } catch {
            logger.error("cannot keep the saved store; the node will start empty", metadata: ["reason": "\(error)"])
        }
    }

    /// Takes the shards' checkpoint. Memory that is not needed is freed now, because that would delay the exit.
    package func note(_ checkpoint: StoreCheckpoint, isForRestart: Bool, isForSaving: Bool) {
        guard let arena else { return }
        guard isForRestart || isForSaving else { return DispatchQueue.global().async { arena.discard() } }
        self.checkpoint.withLock { $0 = checkpoint }
        guard isForRestart else { return }
        var buffer = ByteBuffer()
        checkpoint.append(to: &buffer)
        checkpoint.appendRemovals(to: &buffer)
        do throws(SystemError) {
            let store = RestartManifest.Store(
                arena: arena.descriptor,
                format: StoreCheckpoint.format,
                shardCount: layout.shardCount,
                layout: layout,
                origin: checkpoint.origin,
                checkpoint: try MemoryFile.create(named: "henge-checkpoint", buffer.bytes)
            )
            passed.withLock { $0 = store }
        } catch {
            logger.error("cannot keep the store; the node will start empty", metadata: ["reason": "\(error)"])
        }
    }

    /// What a manifest passes on; nil without a checkpoint.
    package var forManifest: RestartManifest.Store? { passed.withLock { $0 } }

    /// Writes the saved store, if there is a checkpoint. A failure is only logged.
    package func save(as nodeGeneration: NodeGeneration, progress: () -> Void) {
        guard let arena, var checkpoint = checkpoint.withLock({ $0 }) else { return }
        // It may still be removing the file that was loaded.
        fileQueue.sync {}
        if let disk {
            progress()
            if !disk.sync() { checkpoint.image.loseUnsyncedRegions() }
        }
        saver.save(checkpoint, arena, as: nodeGeneration, progress: progress)
    }
}
