import ClusterCore
import SliceTable
import Testing

@Suite struct OutageHistoryTests {
    private let flush = Outage(
        number: 1,
        endedUnixMilliseconds: 9000,
        milliseconds: nil,
        outcome: .flushed(sparing: .standard)
    )
    private let kept = Outage(
        number: 2,
        endedUnixMilliseconds: 20_000,
        milliseconds: 5000,
        outcome: .kept(refusedWrites: 7)
    )

    private func table(_ version: ClusterVersion, _ outages: [Outage]) throws -> SliceTable {
        var (table, changed) = (SliceTable(sliceCount: 4), [Int]())
        var buffer = ByteBuffer()
        let settings = ClusterSettings(replicas: 1, partition: .safe, fenceDelayMilliseconds: 600)
        table.adopt(ClusterProfile(version: version, id: 1, settings: settings))
        for outage in outages { TableEntry.outage(outage).encode(into: &buffer) }
        for entry in try buffer.array().withUnsafeBytes({ try TableEntry.entries(decoding: $0) }) {
            table.apply(entry, at: table.appliedIndex + 1, changed: &changed)
        }
        return table
    }

    @Test func `the last flush outlasts later outages, duplicates and a snapshot`() throws {
        let table = try table(.fifth, [kept, flush, kept, flush])
        #expect(table.outages.last == kept && table.outages.lastFlush == flush && table.outages.flushIndex == 2)
        var buffer = ByteBuffer()
        table.encode(into: &buffer)
        #expect(try buffer.array().withUnsafeBytes { try SliceTable(decoding: $0) } == table)
    }

    @Test func `an earlier cluster version records none`() throws {
        #expect(try table(.fourth, [flush]).outages == OutageHistory())
    }
}
