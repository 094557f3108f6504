package import CacheNode
import CacheStore
package import ClusterCore
import Dispatch
import Glibc
package import Logging
package import NodeRuntime
package import Reactor
package import Settings
import Synchronization

/// The store's memory from the start of a process to its end: where it comes from, and where it goes.
package final class StoreMemory: Sendable {
    private typealias Refusal = SavedStore.Refusal

    /// The memory, with its content if it has any.
    package struct Opened {
        package var shardCount: Int
        package var arena: SharedArena?
        package var kept: Inheritance.Store?
        /// If the content is from a saved store.
        var header: SavedStore.Header?
    }

    package let shardCount: Int
    package let format: UInt64
    /// Nil if the store is in private memory, and cannot be kept.
    package let arena: SharedArena?
    private let file: SavedStore
    /// Of the saved store, as long as its file is kept.
    private let loaded: Mutex<SavedStore.Header?>
    private let fileQueue = DispatchQueue(label: "henge.saved-store")
    private let logger: Logger
    private let checkpoint = Mutex<StoreCheckpoint?>(nil)
    private let passed = Mutex<RestartManifest.Store?>(nil)

    package init(_ opened: Opened, _ settings: NodeSettings, logger: Logger) {
        shardCount = opened.shardCount
        format = Self.format(shardCount: opened.shardCount, settings)
        arena = opened.arena
        file = SavedStore(in: settings.dataDirectory)
        loaded = Mutex(opened.header)
        self.logger = logger
    }

    // MARK: - The start

    /// The number of shards of a blank store: a power of two.
    package static func newShardCount(_ settings: NodeSettings) -> Int {
        1 << (Int.bitWidth - 1 - settings.shardCount.leadingZeroBitCount)
    }

    /// Whether these settings can use a store. Its number of shards stays, even if `workers` has changed.
    package static func canUse(format: UInt64, shardCount: Int, _ settings: NodeSettings) -> Bool {
        (1...min(settings.shardCountMax, Slice.count)).contains(shardCount) && shardCount.nonzeroBitCount == 1
            && format == Self.format(shardCount: shardCount, settings)
    }

    private static func format(shardCount: Int, _ settings: NodeSettings) -> UInt64 {
        StoreCheckpoint.format(shardCount: shardCount, StoreConfiguration(memoryBytes: settings.memoryBytes))
    }

    /// Takes the previous process's memory or a saved store, if there is one that can be trusted; else blank memory.
    ///
    /// - Parameter last: the node and its generation, as the data directory had them before this start.
    package static func open(
        _ settings: NodeSettings,
        after last: NodeGeneration?,
        _ manifest: RestartManifest?,
        logger: Logger,
        progress: () -> Void
    ) -> Opened {
        let saved = SavedStore(in: settings.dataDirectory)
        var isLoaded = false
        defer { if !isLoaded { saved.discard() } }
        do throws(Refusal) {
            let file = try saved.take()
            defer { if let file { close(file) } }
            if let manifest, manifest.store != nil { return try inherit(manifest, settings, after: last, logger) }
            if let file {
                let opened = try load(file, settings, after: last, logger, progress: progress)
                logger.notice("loaded the saved store")
                isLoaded = true
                return opened
            }
        } catch {
            logger.warning("starting empty: the previous items cannot be used", metadata: ["reason": "\(error)"])
            // Before other memory is filled.
            if let store = manifest?.store { for descriptor in [store.arena, store.checkpoint] { close(descriptor) } }
        }
        let shardCount = newShardCount(settings)
        do throws(SystemError) {
            return Opened(shardCount: shardCount, arena: try arena(shardCount: shardCount, settings, logger))
        } catch {
            logger.warning("the items of this node will not survive a restart", metadata: ["reason": "\(error)"])
            return Opened(shardCount: shardCount)
        }
    }

    private static func arena(
        shardCount: Int,
        _ settings: NodeSettings,
        _ logger: Logger,
        inherited: Int32? = nil
    ) throws(SystemError) -> SharedArena {
        try SharedArena(regions: shardCount, regionBytes: settings.memoryBytes / shardCount, inherited: inherited) {
            error in
            logger.notice(
                "the store may lack huge pages, which makes requests slower; they need Linux 6.1 and free memory",
                metadata: ["reason": "\(error)"]
            )
        }
    }

    private static func inherit(
        _ manifest: RestartManifest,
        _ settings: NodeSettings,
        after last: NodeGeneration?,
        _ logger: Logger
    ) throws(Refusal) -> Opened {
        guard let store = manifest.store else { preconditionFailure("the manifest has no store") }
        let validUntil = try check(
            (manifest.nodeGeneration, store.format, store.shardCount),
            ageMilliseconds: SystemClock.monotonic().milliseconds(since: manifest.madeAt),
            settings,
            after: last
        )
        let kept = Inheritance.Store(origin: store.origin, validUntil: validUntil) {
            defer { close(store.checkpoint) }
            guard let bytes = MemoryFile.read(store.checkpoint),
                let checkpoint = try? ByteReader.read(bytes, StoreCheckpoint.init)
            else { preconditionFailure("cannot read the previous process's checkpoint of the format \(store.format)") }
            return checkpoint
        }
        let arena = try? arena(shardCount: store.shardCount, settings, logger, inherited: store.arena)
        return Opened(shardCount: store.shardCount, arena: arena, kept: kept)
    }

    private static func load(
        _ file: Int32,
        _ settings: NodeSettings,
        after last: NodeGeneration?,
        _ logger: Logger,
        progress: () -> Void
    ) throws(Refusal) -> Opened {
        let header = try SavedStore.readHeader(from: file)
        let now = SystemClock.wallMilliseconds()
        guard header.savedAtUnixMilliseconds <= now else {
            throw Refusal(description: "the clock is behind the time at which they were saved")
        }
        let validUntil = try check(
            (header.nodeGeneration, header.format, header.shardCount),
            ageMilliseconds: now - header.savedAtUnixMilliseconds,
            settings,
            after: last
        )
        guard let checkpoint = try? ByteReader.read(header.checkpoint, StoreCheckpoint.init) else {
            throw Refusal(description: "their checkpoint cannot be read")
        }
        let memory: SharedArena
        do throws(SystemError) {
            memory = try arena(shardCount: header.shardCount, settings, logger)
        } catch {
            throw Refusal(description: "\(error)")
        }
        try SavedStore.readArenas(from: file, after: header, checkpoint, into: memory, progress: progress)
        let kept = Inheritance.Store(origin: checkpoint.origin, validUntil: validUntil) { checkpoint }
        return Opened(shardCount: header.shardCount, arena: memory, kept: kept, header: header)
    }

    /// Every start raises the generation in the data directory, so a checkpoint passes at most once.
    ///
    /// - Returns: until when the items may be used.
    private static func check(
        _ store: (nodeGeneration: NodeGeneration, format: UInt64, shardCount: Int),
        ageMilliseconds: UInt64,
        _ settings: NodeSettings,
        after last: NodeGeneration?
    ) throws(Refusal) -> Instant {
        guard store.nodeGeneration.node == last?.node else { throw Refusal(description: "they belong to another node") }
        guard store.nodeGeneration == last else { throw Refusal(description: "they are not from the node's last stop") }
        let lifetime = UInt64(settings.savedLifetimeSeconds) * 1000
        guard ageMilliseconds < lifetime else { throw Refusal(description: "they are older than store.saved-lifetime") }
        guard canUse(format: store.format, shardCount: store.shardCount, settings) else {
            throw Refusal(description: "store.memory or the program's store format has changed")
        }
        return SystemClock.monotonic().advanced(byMilliseconds: lifetime - ageMilliseconds)
    }

    /// The node is in its cluster, so the file of the saved store is outdated. Returns at once.
    package func discardLoadedFile() {
        if loaded.withLock({ $0.take() }) != nil { fileQueue.async { self.file.discard() } }
    }

    // MARK: - The end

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
        do throws(SystemError) {
            let store = RestartManifest.Store(
                arena: arena.descriptor,
                format: format,
                shardCount: shardCount,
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
        guard let arena, let checkpoint = checkpoint.withLock({ $0 }) else { return }
        // It may still be removing the file that was loaded.
        fileQueue.sync {}
        let began = SystemClock.monotonic()
        do throws(SystemError) {
            try file.save(checkpoint, arena, as: nodeGeneration, progress: progress)
            logger.notice(
                "saved the store",
                metadata: [
                    "bytes": "\(checkpoint.parts.reduce(0) { $0 + $1.touchedBytes })",
                    "milliseconds": "\(SystemClock.monotonic().milliseconds(since: began))",
                ]
            )
        } catch {
            logger.error("cannot save the store; the node will start empty", metadata: ["reason": "\(error)"])
        }
    }
}
