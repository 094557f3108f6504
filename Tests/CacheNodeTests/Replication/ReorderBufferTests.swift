import ClusterCore
import Testing

@testable import CacheNode

@Suite struct ReorderBufferTests {
    private func hold(_ sequence: UInt8, _ buffer: inout ReorderBuffer, _ source: inout InStream) -> Bool {
        [sequence].withUnsafeBytes { buffer.hold(UInt64(sequence), body: $0, in: &source) }
    }

    @Test func `entries leave in order once the gap is filled`() {
        var buffer = ReorderBuffer(countMax: 8, bytesMax: 8)
        var source = InStream(peer: PeerNumber(1), id: 7)
        for sequence: UInt8 in [3, 2] { #expect(hold(sequence, &buffer, &source) == true) }
        #expect(buffer.takeNext(of: 7, from: &source) == nil)
        source.noteApplied(1)
        #expect(buffer.takeNext(of: 8, from: &source) == nil, "another stream")
        #expect(buffer.takeNext(of: 7, from: &source) == [2])
        source.noteApplied(2)
        #expect(buffer.takeNext(of: 7, from: &source) == [3])
        #expect(buffer.count == 0)
    }

    @Test(arguments: [(1, 100), (100, 1)])
    func `all streams share the limits, and duplicates do not count`(countMax: Int, bytesMax: Int) {
        var buffer = ReorderBuffer(countMax: countMax, bytesMax: bytesMax)
        var first = InStream(peer: PeerNumber(1), id: 1)
        var second = InStream(peer: PeerNumber(2), id: 1)
        #expect(hold(2, &buffer, &first) == true)
        #expect(hold(2, &buffer, &first) == true)
        #expect(hold(2, &buffer, &second) == false)
        var ended: InStream? = first
        buffer.replace(&ended, with: nil)
        #expect(hold(2, &buffer, &second) == true, "the stream that ended has freed its room")
    }

    /// With a search for each entry, this takes 40 billion comparisons.
    @Test func `the time for an entry does not depend on how many are held`() {
        let count = 200_000
        var buffer = ReorderBuffer(countMax: count, bytesMax: .max)
        var source = InStream(peer: PeerNumber(1), id: 7)
        let began = ContinuousClock.now
        for sequence in (1...UInt64(count)).reversed() {
            let body = [UInt8(truncatingIfNeeded: sequence)]
            _ = body.withUnsafeBytes { buffer.hold(sequence, body: $0, in: &source) }
        }
        while buffer.takeNext(of: 7, from: &source) == [UInt8(truncatingIfNeeded: source.applied + 1)] {
            source.noteApplied(source.applied + 1)
        }
        let elapsed: Duration = ContinuousClock.now - began
        #expect(source.applied == UInt64(count))
        #expect(elapsed < Duration.seconds(10))
    }
}
