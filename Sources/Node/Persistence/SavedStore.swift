import CacheNode
import ClusterCore
import Glibc
import Reactor

/// The file of `store.save-on-stop`.
///
///     "henge-store 1\n" │ length │ header │ checksum │ for each shard: the touched part of its arena, checksum
///
/// The header has the node, the generation in its data directory, the time, the store's format and the checkpoint. A process
/// that ends without having used the items appends its own generation and a checksum, which then count instead.
struct SavedStore {
    /// Why a file is not loaded.
    struct Refusal: Error, CustomStringConvertible {
        var description: String
    }

    private static let magic = Array("henge-store 1\n".utf8)
    private static let headerBytesMax = 1 << 30
    /// Hashed and copied while it is in the processor's cache. A multiple of the size of a huge page.
    private static let blockBytes = 2 << 20
    /// A `NodeGeneration` and a checksum.
    private static let trailerBytes = 32
    private static let damaged = Refusal(description: "the file is truncated or damaged")

    private let directory: String
    var path: String { directory + "/store" }
    /// While the file is written, and from `take` until `discard` or `putBack`.
    private var partialPath: String { path + ".new" }

    init(in directory: String) { self.directory = directory }

    /// Writes the file whole, or leaves none.
    ///
    /// - Parameters:
    ///   - nodeGeneration: the node, with the generation that its data directory holds.
    ///   - progress: called after each block.
    func save(
        _ checkpoint: StoreCheckpoint,
        _ arena: SharedArena,
        as nodeGeneration: NodeGeneration,
        progress: () -> Void
    ) throws(SystemError) {
        let operation = SystemError.Operation.other("write \(path)")
        unlink(partialPath)
        let file = open(partialPath, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw .last(operation) }
        defer {
            close(file)
            unlink(partialPath)
        }
        func write(_ bytes: UnsafeRawBufferPointer) throws(SystemError) {
            guard WholeFile.write(bytes, to: file) else { throw .last(operation) }
        }
        var buffer = ByteBuffer()
        buffer.append(Self.magic)
        buffer.appendBlock {
            $0.append(nodeGeneration)
            $0.appendInteger(SystemClock.wallMilliseconds())
            $0.appendInteger(checkpoint.format)
            $0.appendInteger(checkpoint.parts.count)
            checkpoint.append(to: &$0)
        }
        var checksum = KeyHash.hash(UnsafeRawBufferPointer(rebasing: buffer.bytes[(Self.magic.count + 8)...]))
        buffer.appendInteger(checksum)
        try write(buffer.bytes)
        for (index, part) in checkpoint.parts.enumerated() {
            try arena.withRegion(index) { region throws(SystemError) in
                for block in Self.blocks(of: region, count: part.touchedBytes) {
                    checksum = KeyHash.hash(UnsafeRawBufferPointer(block), seed: checksum)
                    try write(UnsafeRawBufferPointer(block))
                    progress()
                }
            }
            buffer.removeAll()
            buffer.appendInteger(checksum)
            try write(buffer.bytes)
        }
        guard fsync(file) == 0, rename(partialPath, path) == 0 else { throw .last(operation) }
        try WholeFile.sync(directory, operation)
    }

    /// Moves the file away, so that it is used once, and returns it opened; nil if there is none.
    func take() throws(Refusal) -> Int32? {
        unlink(partialPath)
        let operation = SystemError.Operation.other("read and remove \(path)")
        let file = open(path, O_RDONLY | O_CLOEXEC)
        if file < 0, errno == ENOENT { return nil }
        do throws(SystemError) {
            guard file >= 0, rename(path, partialPath) == 0 else { throw .last(operation) }
            try WholeFile.sync(directory, operation)
            return file
        } catch {
            close(file)
            unlink(path)
            throw Refusal(description: "\(error)")
        }
    }

    /// Removes the file that was taken.
    func discard() { unlink(partialPath) }

    /// Leaves the file that was taken to the next start.
    ///
    /// - Parameter nodeGeneration: the node, with the generation that its data directory holds.
    func putBack(_ header: Header, as nodeGeneration: NodeGeneration) throws(SystemError) {
        let operation = SystemError.Operation.other("write \(path)")
        let file = open(partialPath, O_WRONLY | O_APPEND | O_CLOEXEC)
        guard file >= 0 else { throw .last(operation) }
        defer { close(file) }
        var buffer = ByteBuffer()
        buffer.append(nodeGeneration)
        let checksum = KeyHash.hash(buffer.bytes, seed: header.checksum)
        buffer.appendInteger(checksum)
        guard WholeFile.write(buffer.bytes, to: file), fsync(file) == 0, rename(partialPath, path) == 0 else {
            throw .last(operation)
        }
        try WholeFile.sync(directory, operation)
    }

    /// The start of a file.
    struct Header {
        var nodeGeneration: NodeGeneration
        var savedAtUnixMilliseconds: UInt64
        var format: UInt64
        var shardCount: Int
        /// An encoded `StoreCheckpoint`.
        var checkpoint: [UInt8]
        fileprivate var checksum: UInt64
    }

    static func readHeader(from file: Int32) throws(Refusal) -> Header {
        guard try read(magic.count, from: file) == magic else {
            throw Refusal(description: "the file is not a saved store of this program's version")
        }
        var status = stat()
        let count = Int(truncatingIfNeeded: try readNumber(from: file))
        guard fstat(file, &status) == 0, (0...min(headerBytesMax, status.st_size)).contains(count) else {
            throw damaged
        }
        let bytes = try read(count, from: file)
        let checksum = try readNumber(from: file)
        let header = try? ByteReader.read(bytes) { reader throws(MalformedBytes) in
            Header(
                nodeGeneration: try reader.nodeGeneration(),
                savedAtUnixMilliseconds: try reader.integer(),
                format: try reader.integer(),
                shardCount: try reader.integer(),
                checkpoint: Array(try reader.bytes(reader.remaining)),
                checksum: checksum
            )
        }
        guard var header, KeyHash.hash(bytes) == checksum else { throw damaged }
        var trailer = [UInt8](repeating: 0, count: trailerBytes)
        guard pread(file, &trailer, trailerBytes, status.st_size - trailerBytes) == trailerBytes else { throw damaged }
        let expected = trailer.dropLast(8).withUnsafeBytes { KeyHash.hash($0, seed: checksum) }
        let nodeGeneration = try? ByteReader.read(trailer) { reader throws(MalformedBytes) in
            let nodeGeneration = try reader.nodeGeneration()
            guard try reader.integer() as UInt64 == expected else { throw MalformedBytes() }
            return nodeGeneration
        }
        header.nodeGeneration = nodeGeneration ?? header.nodeGeneration
        return header
    }

    /// Reads the rest of the file into a new arena, which is garbage if this throws.
    static func readArenas(
        from file: Int32,
        after header: Header,
        _ checkpoint: StoreCheckpoint,
        into arena: SharedArena,
        progress: () -> Void
    ) throws(Refusal) {
        var checksum = header.checksum
        for (index, part) in checkpoint.parts.enumerated() {
            try arena.withRegion(index) { region throws(Refusal) in
                for block in blocks(of: region, count: part.touchedBytes) {
                    arena.prepare(block)
                    try fill(block, from: file)
                    checksum = KeyHash.hash(UnsafeRawBufferPointer(block), seed: checksum)
                    progress()
                }
            }
            guard try readNumber(from: file) == checksum else { throw damaged }
        }
    }

    private static func blocks(of region: UnsafeMutableRawBufferPointer, count: Int) -> [UnsafeMutableRawBufferPointer]
    {
        stride(from: 0, to: count, by: blockBytes).map { .init(rebasing: region[$0..<min($0 + blockBytes, count)]) }
    }

    private static func fill(_ bytes: UnsafeMutableRawBufferPointer, from file: Int32) throws(Refusal) {
        var done = 0
        while done < bytes.count {
            let count = Glibc.read(file, bytes.baseAddress?.advanced(by: done), bytes.count - done)
            if count < 0, errno == EINTR { continue }
            if count < 0 { throw Refusal(description: "\(SystemError.last(.other("read the file")))") }
            if count == 0 { throw damaged }
            done += count
        }
    }

    private static func read(_ count: Int, from file: Int32) throws(Refusal) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        try bytes.withUnsafeMutableBufferPointer { buffer throws(Refusal) in try fill(.init(buffer), from: file) }
        return bytes
    }

    private static func readNumber(from file: Int32) throws(Refusal) -> UInt64 {
        try read(8, from: file).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }
}
