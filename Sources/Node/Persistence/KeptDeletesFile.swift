package import CacheNode
import ClusterCore
import Glibc
package import Logging
import Reactor

/// The deletes that a node or gateway had not carried out when it stopped.
///
///     "henge-deletes 1\n" │ checksum of the rest │ monotonic time of the stop │ a block for each delete
///
/// The file stays until the next process has carried them out, so a failed start or a crash does not lose them. They are
/// dated, so a repetition removes no newer item.
package struct KeptDeletesFile: Sendable {
    static let name = "kept-deletes"
    private static let magic = Array("henge-deletes 1\n".utf8)
    private static let checkInterval = Duration.milliseconds(200)

    private let directory: String
    private let logger: Logger
    private var path: String { directory + "/" + Self.name }

    package init(in directory: String, logger: Logger) { (self.directory, self.logger) = (directory, logger) }

    /// A file that cannot be used does not stop the process. It counts as a dropped delete, for which `status` advises a flush.
    package func load() -> KeptDeletes.Contents {
        var contents = KeptDeletes.Contents()
        // A gateway may have no access to its default directory, and has then saved nothing there.
        guard access(path, F_OK) == 0 else { return contents }
        let now = SystemClock.monotonic()
        do {
            contents.deletes = try Self.decode(WholeFile.read(path) ?? [], now: now)
            logger.notice("loaded the kept deletes of the last stop", metadata: ["path": "\(path)"])
        } catch {
            (contents.dropped, contents.droppedAt) = (1, now)
            logger.error(
                "cannot read the kept deletes of the last stop, so old values may be served: run 'henge flush'",
                metadata: [
                    "path": "\(path)", "error": "\(error is MalformedBytes ? "the file is damaged" : "\(error)")",
                ]
            )
        }
        return contents
    }

    /// Removes the file once the list is empty. It must have returned before `save`.
    package func removeWhenCarriedOut(_ list: KeptDeletes) async {
        guard access(path, F_OK) == 0 else { return }
        while !list.isEmpty {
            guard (try? await Task.sleep(for: Self.checkInterval)) != nil else { return }
        }
        unlink(path)
    }

    /// Call it when the process has no more clients.
    package func save(_ list: KeptDeletes) {
        let (count, deletes) = (list.statistics.count, list.contents.deletes)
        guard !deletes.isEmpty else {
            unlink(path)
            return
        }
        do throws(SystemError) {
            try WholeFile.makeDirectory(directory, mode: 0o700)
            try WholeFile.replace(path, with: Self.encode(deletes, now: SystemClock.monotonic()), mode: 0o600)
            logger.warning(
                "saved failed deletes for the next start; if there will be none, run 'henge flush' after the outage",
                metadata: ["path": "\(path)", "deletes": "\(count)"]
            )
        } catch {
            logger.error(
                "cannot save failed deletes, so old values may be served: run 'henge flush', and set a writable data-dir",
                metadata: ["deletes": "\(count)", "error": "\(error)"]
            )
        }
    }

    private static func encode(_ deletes: [KeptDelete], now: Instant) -> [UInt8] {
        var buffer = ByteBuffer()
        buffer.append(magic)
        buffer.appendInteger(0 as UInt64)
        let start = buffer.count
        buffer.appendInteger(now.nanoseconds)
        for delete in deletes { buffer.appendBlock { delete.append(to: &$0) } }
        let checksum = KeyHash.hash(UnsafeRawBufferPointer(rebasing: buffer.bytes[start...]))
        buffer.replaceInteger(at: start - 8, with: checksum)
        return buffer.array()
    }

    private static func decode(_ bytes: [UInt8], now: Instant) throws(MalformedBytes) -> [KeptDelete] {
        try ByteReader.read(bytes) { reader throws(MalformedBytes) in
            guard try reader.bytes(magic.count).elementsEqual(magic) else { throw MalformedBytes() }
            let checksum: UInt64 = try reader.integer()
            guard KeyHash.hash(UnsafeRawBufferPointer(rebasing: reader.bytes[reader.offset...])) == checksum else {
                throw MalformedBytes()
            }
            let stop = Instant(nanoseconds: try reader.integer())
            var deletes: [KeptDelete] = []
            while reader.remaining > 0 {
                var block = ByteReader(try reader.block())
                deletes.append(try KeptDelete(&block).moved(from: stop, to: now))
            }
            return deletes
        }
    }
}
