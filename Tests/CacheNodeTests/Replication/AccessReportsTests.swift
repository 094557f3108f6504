import CacheStore
import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

@Suite struct AccessReportsTests {
    @Test func `the store records reads as long as any slice has a listener`() throws {
        let cluster = TestCluster(2)
        func isRecording() -> Bool { cluster.look(0) { $0.store.recordsAccesses } }
        #expect(!isRecording())
        let slices = [Keys.slice, Keys.slice ^ 1]
        cluster.start([0, 1], slices)
        try cluster.run()
        let recordings = slices.map { slice in
            let wasRecording = isRecording()
            cluster.change(0) { shard, _ in
                let change = shard.core.slice(slice).beginChange()
                change.state.endStream(at: 0)
                shard.core.commit(change)
            }
            return wasRecording
        }
        #expect(recordings + [isRecording()] == [true, true, false])
    }

    /// Node 0 is the primary, and node 1 its replica. Node 2 has no part in the slice.
    @Test(arguments: [(1, 0, false, true), (0, 1, true, true), (0, 1, false, false), (0, 2, true, false)])
    func `a report counts if it comes from the source or from a listener that answers reads`(
        receiver: Int,
        sender: Int,
        isReader: Bool,
        counts: Bool
    ) throws {
        let cluster = TestCluster(3)
        cluster.start([0, 1])
        try cluster.run()
        var buffer = ByteBuffer()
        AccessesFrame.append([KeyHash.hash(Keys.all[0])], to: &buffer)
        try buffer.array().withUnsafeBytes { bytes in
            let frame = try AccessesFrame(UnsafeRawBufferPointer(rebasing: bytes[Frame.headerBytes...]))
            cluster.change(receiver) { shard, _ in
                AccessReports.receive(
                    frame,
                    0..<1,
                    from: cluster.nodes[sender].number,
                    isReader: isReader,
                    &shard.core,
                    cluster.now
                )
            }
        }
        let counters = cluster.look(receiver) { $0.counters }
        #expect([counters.accessesReceived, counters.accessesIgnored] == (counts ? [1, 0] : [0, 1]))
    }
}
