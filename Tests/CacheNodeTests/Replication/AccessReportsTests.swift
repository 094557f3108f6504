import CacheStore
import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

@Suite struct AccessReportsTests {
    private let cluster = TestCluster(1)

    @Test func `the store records reads as long as any slice has a listener`() {
        var reports = AccessReports(slices: 0..<2)
        let steps: [(local: Int, listener: UInt32)] = [(0, 2), (1, 2), (1, 3), (0, 0), (1, 0)]
        let isRecording = steps.map { step in
            cluster.change(0) { shard, _ in
                reports.update(step.local, listener: PeerNumber(step.listener), source: nil, &shard.store)
                return shard.store.recordsAccesses
            }
        }
        #expect(isRecording == [true, true, true, true, false])
    }

    @Test(arguments: [(2, false, true), (3, true, true), (3, false, false), (4, true, false)])
    func `a report counts if it comes from the source or from a listener that answers reads`(
        peer: Int,
        isReader: Bool,
        counts: Bool
    ) throws {
        var buffer = ByteBuffer()
        AccessesFrame.append([KeyHash.hash(Keys.all[0])], to: &buffer)
        var counters = ShardPlane.Counters()
        try buffer.array().withUnsafeBytes { bytes in
            let frame = try AccessesFrame(UnsafeRawBufferPointer(rebasing: bytes[Frame.headerBytes...]))
            cluster.change(0) { shard, _ in
                var reports = AccessReports(slices: Keys.slice..<(Keys.slice + 1))
                reports.update(0, listener: PeerNumber(3), source: PeerNumber(2), &shard.store)
                reports.receive(
                    frame,
                    0..<1,
                    from: PeerNumber(UInt32(peer)),
                    isReader: isReader,
                    &shard.store,
                    &counters
                )
            }
        }
        #expect([counters.accessesReceived, counters.accessesIgnored] == (counts ? [1, 0] : [0, 1]))
    }
}
