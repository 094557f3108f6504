import CacheNode
import CacheStore
import ClusterControl
import ClusterCore
import NodeRuntime
import Testing

@testable import Persistence

@Suite struct RestartManifestTests {
    /// The magic text, the version and the checksum.
    private static let headBytes = 13 + 2 + 8

    private var sample: RestartManifest {
        var manifest = RestartManifest(nodeGeneration: sampleGeneration, madeAt: Instant(nanoseconds: 9))
        let origin = StoreCheckpoint.Origin(
            nodeGeneration: sampleGeneration,
            branch: 4,
            appliedIndex: 5,
            clusterMilliseconds: 6
        )
        manifest.isGenerationUnused = true
        manifest.sockets = ["tcp 127.0.0.1:11211": 20]
        manifest.lock = 21
        manifest.diskFile = 26
        manifest.store = RestartManifest.Store(arena: 22, format: 7, shardCount: 4, origin: origin, checkpoint: 23)
        manifest.store?.layout = StoreLayout(memoryBytes: 64 << 20, shardCount: 4)
        manifest.connections = [(24, [1, 2]), (25, [])]
        manifest.tasks = Array("[]".utf8)
        manifest.knownNodes = KnownNodes(addresses: [Endpoint(loopback, port: 11212)], seeds: ["a:1", "b:1"])
        manifest.flags = (["henge", "serve"], "{}")
        return manifest
    }

    private func encode(_ manifest: RestartManifest) -> (bytes: [UInt8], descriptors: [Int32]) {
        var buffer = ByteBuffer()
        let descriptors = manifest.append(to: &buffer)
        return (buffer.array(), descriptors)
    }

    private func decode(_ bytes: [UInt8], _ descriptors: [Int32]) throws(MalformedBytes) -> RestartManifest {
        try ByteReader.read(bytes) { reader throws(MalformedBytes) in
            try RestartManifest(&reader, descriptors: descriptors)
        }
    }

    @Test func `every field survives, and descriptors get the numbers of the next process`() throws {
        let (bytes, descriptors) = encode(sample)
        let read = try decode(bytes, descriptors.map { $0 + 100 })
        #expect(read.nodeGeneration == sampleGeneration && read.isGenerationUnused)
        #expect(read.descriptors == [120, 121, 126, 122, 123, 124, 125])
        #expect(read.store?.origin == sample.store?.origin && read.store?.layout == sample.store?.layout)
        #expect(read.connections.map(\.state) == [[1, 2], []])
        #expect(read.flags?.arguments == ["henge", "serve"])
        #expect(read.tasks == sample.tasks && read.knownNodes == sample.knownNodes)
        #expect(encode(read).bytes == bytes)
    }

    @Test func `a gateway passes on the ids of its nodes`() throws {
        var manifest = sample
        manifest.knownNodes.ids = [sampleGeneration.node]
        let (bytes, descriptors) = encode(manifest)
        #expect(try decode(bytes, descriptors).knownNodes == manifest.knownNodes)
    }

    @Test func `every truncation, every changed byte and a missing descriptor is refused`() {
        let (bytes, descriptors) = encode(sample)
        for index in bytes.indices {
            var changed = bytes
            changed[index] ^= 1
            #expect(throws: MalformedBytes.self, "byte \(index)") { try decode(changed, descriptors) }
            #expect(throws: MalformedBytes.self, "\(index) bytes") { try decode(Array(bytes[..<index]), descriptors) }
        }
        #expect(throws: MalformedBytes.self) { try decode(bytes, Array(descriptors.dropLast())) }
    }

    @Test func `a field of a later release is skipped`() throws {
        let (bytes, descriptors) = encode(sample)
        var buffer = ByteBuffer()
        buffer.append(bytes)
        buffer.append(200 as UInt8)
        buffer.appendBlock { $0.append(bytes) }
        let checksum = KeyHash.hash(Array(buffer.array()[Self.headBytes...]))
        buffer.replaceInteger(at: Self.headBytes - 8, with: checksum)
        let read = try decode(buffer.array(), descriptors)
        #expect(encode(read).bytes == bytes)
    }
}
