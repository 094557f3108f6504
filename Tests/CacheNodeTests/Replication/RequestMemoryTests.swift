import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

@Suite struct RequestMemoryTests {
    private func at(_ milliseconds: UInt64) -> Instant { Instant(nanoseconds: milliseconds * 1_000_000) }

    private func entry(_ requestID: UInt64, slice: Int, at milliseconds: UInt64) -> RequestMemory.Entry {
        RequestMemory.Entry(
            slice: slice,
            request: CarriedOut(requestID: requestID, ReplyHead(.done)),
            at: at(milliseconds)
        )
    }

    @Test func `an overflow shortens the known time of all slices, a restart that of one`() {
        var memory = RequestMemory(slices: 4..<6, entriesMax: 1)
        memory.note(entry(1, slice: 4, at: 100))
        memory.note(entry(2, slice: 4, at: 200))
        memory.restart(5, at: at(300))
        #expect(memory.find(1, slice: 4) == nil)
        #expect([4, 5].map { memory.knownMilliseconds(of: $0, now: at(1000)) } == [900, 700])
    }

    @Test func `a resync replaces the requests of one slice and keeps ages across clocks`() throws {
        var primary = RequestMemory(slices: 4..<6, entriesMax: 8)
        var replica = primary
        primary.restart(4, at: at(100))
        primary.note(entry(1, slice: 4, at: 200))
        replica.note(entry(2, slice: 4, at: 5000))
        replica.note(entry(3, slice: 5, at: 5000))
        var buffer = ByteBuffer()
        primary.append(4, to: &buffer, now: at(300))
        try buffer.array().withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            try replica.replace(4, from: &reader, now: at(6000))
        }
        #expect(replica.knownMilliseconds(of: 4, now: at(6000)) == 200)
        #expect(
            [replica.find(1, slice: 4), replica.find(2, slice: 4), replica.find(3, slice: 5)].map { $0?.requestID } == [
                1, nil, 3,
            ]
        )
    }

    @Test func `entries of interleaved slices are found until they overflow`() {
        var memory = RequestMemory(slices: 4..<7, entriesMax: 8)
        for requestID in 1...UInt64(30) {
            memory.note(entry(requestID, slice: 4 + Int(requestID % 3), at: requestID))
            for slice in 4..<7 {
                let found = (1...requestID).filter { memory.find($0, slice: slice) != nil }
                #expect(found == (1...requestID).suffix(8).filter { 4 + Int($0 % 3) == slice })
            }
        }
    }

    @Test func `a replaced entry is not in a checkpoint, and its removal does not shorten the known time`() throws {
        let empty = RequestMemory(slices: 4..<6, entriesMax: 2)
        var (memory, restored) = (empty, empty)
        memory.note(entry(1, slice: 4, at: 100))
        memory.note(entry(2, slice: 5, at: 200))
        var resync = ByteBuffer()
        empty.append(4, to: &resync, now: at(300))
        try resync.array().withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            try memory.replace(4, from: &reader, now: at(300))
        }
        var checkpoint = ByteBuffer()
        memory.appendCheckpoint(to: &checkpoint, now: at(300))
        try checkpoint.array().withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            try restored.restore(4..<6, from: &reader, now: at(300))
        }
        #expect([restored.find(1, slice: 4)?.requestID, restored.find(2, slice: 5)?.requestID] == [nil, 2])

        memory.note(entry(3, slice: 4, at: 400))
        #expect(memory.find(2, slice: 5) != nil)
        #expect(memory.knownMilliseconds(of: 5, now: at(1000)) == 1000)
    }

    @Test(arguments: [5..<6, 4..<8])
    func `a shard takes its own slices from the checkpoint of a larger or smaller one`(slices: Range<Int>) throws {
        var memory = RequestMemory(slices: 4..<6, entriesMax: 2)
        memory.restart(5, at: at(50))
        memory.note(entry(1, slice: 4, at: 100))
        memory.note(entry(2, slice: 5, at: 200))
        var checkpoint = ByteBuffer()
        memory.appendCheckpoint(to: &checkpoint, now: at(300))
        var restored = RequestMemory(slices: slices, entriesMax: 2)
        try ByteReader.read(checkpoint.array()) { reader throws(MalformedBytes) in
            try restored.restore(4..<6, from: &reader, now: at(300))
        }
        #expect(restored.find(2, slice: 5)?.requestID == 2)
        #expect(restored.knownMilliseconds(of: 5, now: at(300)) == 250)
    }

    @Test func `a checkpoint with a slice of another shard is malformed`() {
        var memory = RequestMemory(slices: 4..<6, entriesMax: 2)
        memory.note(entry(1, slice: 4, at: 100))
        var checkpoint = ByteBuffer()
        memory.appendCheckpoint(to: &checkpoint, now: at(300))
        let encoded = checkpoint.array()
        #expect(throws: MalformedBytes.self) {
            try encoded.withUnsafeBytes { bytes in
                var (other, reader) = (RequestMemory(slices: 6..<8, entriesMax: 2), ByteReader(bytes))
                try other.restore(6..<8, from: &reader, now: at(300))
            }
        }
    }
}
