import CacheNode
import CacheStore
import ClusterCore
import Glibc
import Logging
import Reactor

/// Saves as much of a store as the data directory has room for.
///
/// If not all of it fits, it is first copied into a smaller store, beginning with the stubs of the items on disk. The file is
/// an ordinary `SavedStore` either way.
struct StoreSaver {
    /// What stays free for the next start, beside room for a second copy of the cluster log.
    private static let reserveBytes = 1 << 20
    /// What stays free if the stubs need the rest.
    private static let reserveBytesMin = 128 << 10
    /// A quota, or another writer, shows only when a write fails. Each further attempt saves less.
    private static let attemptsMax = 4
    private static let remedy = "give the data directory as much free space as store.memory"

    let directory: String
    let configuration: StoreConfiguration
    let logger: Logger

    /// For a start.
    ///
    /// - Parameter loadedBytes: of a saved store that is about to be removed.
    func warnIfShortOfSpace(loadedBytes: Int) {
        let (free, needed) = (freeBytes, configuration.memoryBytes - configuration.withheldBytes)
        guard free < needed - loadedBytes else { return }
        logger.warning(
            "the data directory has too little space to save all items in memory at a stop; those on disk come first",
            metadata: [
                "free": "\((free + loadedBytes) >> 20)MiB", "needed": "\(needed >> 20)MiB", "remedy": "\(Self.remedy)",
            ]
        )
    }

    /// The arena cannot be used afterwards. A failure is only logged.
    func save(_ checkpoint: StoreCheckpoint, _ arena: SharedArena, as node: NodeGeneration, progress: () -> Void) {
        let began = SystemClock.monotonic()
        do {
            let saved = try write(checkpoint, arena, as: node, progress: progress)
            var metadata: Logger.Metadata = [
                "bytes": "\(saved.usedBytes)", "milliseconds": "\(SystemClock.monotonic().milliseconds(since: began))",
            ]
            let whole = checkpoint.image
            guard saved.itemCount < whole.itemCount else { return logger.notice("saved the store", metadata: metadata) }
            metadata["items"] = "\(saved.itemCount) of \(whole.itemCount)"
            metadata["on-disk"] = "\(saved.diskItemCount) of \(whole.diskItemCount)"
            metadata["remedy"] = "\(Self.remedy)"
            logger.warning("saved the store in part, for lack of space", metadata: metadata)
        } catch {
            logger.error("cannot save the store; the node will start empty", metadata: ["reason": "\(error)"])
        }
    }

    /// Returns what it has saved.
    private func write(
        _ whole: StoreCheckpoint,
        _ arena: SharedArena,
        as node: NodeGeneration,
        progress: () -> Void
    ) throws -> StoreImage {
        var (checkpoint, free, attempt) = (whole, freeBytes, 1)
        var (memory, reader): (any MemorySource, any ArenaReader) = (arena, ArenaFile(memory: arena.descriptor))
        while true {
            let room = arenaRoom(for: checkpoint, freeBytes: free)
            if checkpoint.image.usedBytes > room {
                let scratch = ScratchArena(byteCount: configuration.memoryBytes)
                checkpoint = try checkpoint.copy(
                    from: reader,
                    to: scratch,
                    configuration,
                    shardCount: whole.image.layout.shardCount,
                    bytesMax: room,
                    now: SystemClock.monotonic(),
                    progress: progress
                )
                (memory, reader) = (scratch, scratch)
                // The file's pages count against the same limit on memory.
                arena.discard()
            }
            var writtenBytes = 0
            do throws(SystemError) {
                try SavedStore(in: directory).save(checkpoint, memory, as: node) { length in
                    writtenBytes = length
                    progress()
                }
                return checkpoint.image
            } catch {
                guard [ENOSPC, EDQUOT, EFBIG].contains(error.code), room > 0, attempt < Self.attemptsMax else {
                    throw error
                }
                (free, attempt) = (writtenBytes / attempt, attempt + 1)
            }
        }
    }

    private func arenaRoom(for checkpoint: StoreCheckpoint, freeBytes: Int) -> Int {
        let left = freeBytes - SavedStore.headerBytes(of: checkpoint)
        let reserve = Self.reserveBytes + LogFile.byteCount(in: directory)
        return max(0, left - reserve, min(left - Self.reserveBytesMin, checkpoint.image.diskIndexBytes))
    }

    /// How long a new file can be, as far as the system says.
    private var freeBytes: Int {
        var (limit, system, bytes) = (rlimit(), statvfs(), Int.max)
        if getrlimit(__rlimit_resource_t(RLIMIT_FSIZE.rawValue), &limit) == 0 { bytes = Int(clamping: limit.rlim_cur) }
        // Some file systems report no size.
        guard statvfs(directory, &system) == 0, system.f_blocks > 0 else { return bytes }
        let blocks = geteuid() == 0 ? system.f_bfree : system.f_bavail
        return min(bytes, Int(clamping: Int128(blocks) * Int128(system.f_frsize)))
    }
}
