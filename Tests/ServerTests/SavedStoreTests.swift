import CacheNode
import ClusterCore
import Glibc
import Reactor
import Testing

@testable import Persistence

@Suite struct SavedStoreTests {
    private struct Loaded {
        var header: SavedStore.Header
        var checkpoint: StoreCheckpoint
        var arena: SharedArena
    }

    private static let sizes = [100, 0, 37]

    private func load(_ bytes: [UInt8], regionBytes: Int = 4096) throws -> Loaded {
        let file = try bytes.withUnsafeBytes { try MemoryFile.create(named: "store", $0) }
        defer { close(file) }
        lseek(file, 0, SEEK_SET)
        let header = try SavedStore.readHeader(from: file)
        let checkpoint = try ByteReader.read(header.checkpoint, StoreCheckpoint.init)
        let arena = try SharedArena(regions: header.shardCount, regionBytes: regionBytes)
        try SavedStore.readArenas(from: file, after: header, checkpoint, into: arena) {}
        return Loaded(header: header, checkpoint: checkpoint, arena: arena)
    }

    /// Saves three shards, each filled with its number plus one, and returns the file.
    private func save(in scratch: Scratch) throws -> [UInt8] {
        var buffer = ByteBuffer()
        buffer.appendInteger(77 as UInt64)
        StoreCheckpoint.Origin(nodeGeneration: sampleGeneration, branch: 4, appliedIndex: 5, clusterMilliseconds: 6)
            .append(to: &buffer)
        buffer.appendInteger(UInt32(Self.sizes.count))
        let arena = try SharedArena(regions: Self.sizes.count, regionBytes: 4096)
        for (index, size) in Self.sizes.enumerated() {
            buffer.appendInteger(size)
            buffer.appendBlock { $0.append(UInt8(index)) }
            arena.withRegion(index) { $0.copyBytes(from: [UInt8](repeating: UInt8(index + 1), count: 4096)) }
        }
        let store = SavedStore(in: scratch.path)
        try store.save(ByteReader.read(buffer.array(), StoreCheckpoint.init), arena, as: sampleGeneration) {}
        return try WholeFile.read(store.path) ?? []
    }

    @Test func `a saved store has the touched part of each shard`() throws {
        let loaded = try load(save(in: Scratch()))
        #expect(loaded.header.nodeGeneration == sampleGeneration)
        #expect(loaded.header.format == 77)
        #expect(loaded.checkpoint.origin.appliedIndex == 5)
        for (index, size) in Self.sizes.enumerated() {
            let expected = [UInt8](repeating: UInt8(index + 1), count: size) + [0]
            let found = loaded.arena.withRegion(index) { Array($0.prefix(size + 1)) }
            #expect(found == expected)
        }
    }

    @Test func `every truncation and every changed byte is refused`() throws {
        let bytes = try save(in: Scratch())
        for index in bytes.indices {
            var changed = bytes
            changed[index] ^= 1
            #expect(throws: SavedStore.Refusal.self, "byte \(index)") { try load(changed) }
            #expect(throws: SavedStore.Refusal.self, "\(index) bytes") { try load(Array(bytes[..<index])) }
        }
    }

    @Test func `a saved store can be taken only once`() throws {
        let scratch = try Scratch()
        _ = try save(in: scratch)
        let (first, second) = (try SavedStore(in: scratch.path).take(), try SavedStore(in: scratch.path).take())
        close(try #require(first))
        #expect(second == nil)
        #expect(scratch.files.isEmpty)
    }

    @Test func `a file that was put back belongs to the last generation that had it`() throws {
        let scratch = try Scratch()
        _ = try save(in: scratch)
        let store = SavedStore(in: scratch.path)
        for step in 1...2 as ClosedRange<UInt64> {
            let file = try #require(try store.take())
            defer { close(file) }
            let nodeGeneration = NodeGeneration(
                node: sampleGeneration.node,
                generation: sampleGeneration.generation + step
            )
            try store.putBack(SavedStore.readHeader(from: file), as: nodeGeneration)
            let bytes = try WholeFile.read(store.path) ?? []
            #expect(try load(bytes).header.nodeGeneration == nodeGeneration)
            #expect(try load(Array(bytes.dropLast())).header.nodeGeneration == sampleGeneration)
        }
    }

    @Test func `the file of release 0.3 is read, and written again in the same layout`() throws {
        let scratch = try Scratch()
        let directory = try scratch.unpackRelease()
        let recorded = try WholeFile.read(directory + "/store") ?? []
        let first = try load(recorded, regionBytes: 16 << 20)
        let identity = try IdentityFile.read(in: directory)
        #expect(first.header.nodeGeneration == identity?.nodeGeneration)
        #expect(first.header.shardCount == 4)

        try SavedStore(in: directory).save(first.checkpoint, first.arena, as: first.header.nodeGeneration) {}
        let written = try WholeFile.read(directory + "/store") ?? []
        // Only the time and the five checksums that depend on it differ.
        let differences = zip(recorded, written).count { $0 != $1 }
        #expect(written.count == recorded.count)
        #expect(differences <= 6 * 8)
    }
}
