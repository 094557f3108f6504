import ClusterCore
import Raft
import SliceTable
import Testing

@testable import ClusterLog

@Suite struct AppliedLogTests {
    private func makeLog(_ configuration: ClusterLogConfiguration = .small) throws -> AppliedLog {
        try AppliedLog(ClusterLog.founding([node(1)], configuration), configuration)
    }

    @Test func `only the next entry is applied`() throws {
        var log = try makeLog()
        let begin = command(.begin(process(2)))
        let results = [3, 2, 2].map { log.apply(begin, at: $0, own: process(1)) }
        #expect(results == [nil, [.begin(process(2))], nil])
        #expect(log.index == 2 && log.table.activeGenerations == [process(2)])
    }

    @Test func `the news name all slices only when this node's generation begins or ends`() throws {
        var log = try makeLog()
        let (primary, own) = (process(1), process(2))
        func apply(_ entry: TableEntry) -> TableNews? {
            _ = log.apply(command(entry), at: log.index + 1, own: own)
            return log.takeNews()
        }
        _ = apply(.begin(primary))
        _ = apply(.assign(0..<9, to: 1))
        // The primary's entry registers the replica.
        let add = SliceChange(.add(own), sender: primary, knownIndex: log.index, slices: [3..<4])
        #expect(apply(.change(add))?.concernsAll == true)
        #expect(log.table.view(of: 7, as: own).own != nil)
        let drop = SliceChange(.drop(own), sender: primary, knownIndex: log.index, slices: [3..<4])
        #expect(apply(.change(drop))?.concernsAll == false)
        // A node's next generation proves that the last one is over, so slices that waited for that can be served.
        _ = apply(.begin(process(3)))
        _ = apply(.assign(9..<10, to: 3, 1))
        #expect(apply(.fence(3))?.slices == [9])
        let assignment = SliceAssignment(10..<11, to: [process(3, generation: 2)])
        let news = try #require(apply(.startEmpty([assignment], knownIndex: .max)))
        #expect(Set(news.slices) == [9, 10] && news.concernsGenerations && !news.concernsAll)
        #expect(apply(.fence(2))?.concernsAll == true)
        #expect(log.takeNews() == nil)
    }

    @Test func `a snapshot replaces only an older table`() throws {
        var (behind, ahead) = (try makeLog(), try makeLog())
        _ = ahead.apply(command(.begin(process(2))), at: 2, own: process(1))
        _ = ahead.apply(LogEntry(term: 2, content: .voters(voters(1, 2, 3))), at: 3, own: process(1))
        let results = [ahead.restore(behind.snapshot()), behind.restore(ahead.snapshot())]
        #expect(results == [false, true])
        #expect(behind.point == ahead.point && behind.term == 2 && behind.voters == voters(1, 2, 3))
        #expect(behind.takeNews()?.concernsAll == true)
    }

    @Test func `no entry is applied after an unreadable one`() throws {
        var log = try makeLog()
        let results = [LogEntry(term: 1, content: .command([200])), command(.begin(process(2)))].map {
            log.apply($0, at: 2, own: process(1))
        }
        #expect(results == [nil, nil] && log.index == 1)
        #expect(log.unreadable?.contains("entry 2") == true)
    }

    @Test func `a compaction waits for enough bytes, and until Raft has committed the entries`() throws {
        var configuration = ClusterLogConfiguration.small
        configuration.snapshotBytes = 1
        var log = try makeLog(configuration)
        #expect(log.takeCompaction(commitIndex: 1) == nil)
        _ = log.apply(command(.begin(process(2))), at: 2, own: process(1))
        #expect([1, 2, 2].map { log.takeCompaction(commitIndex: $0)?.index } == [nil, 2, nil])
        log.compactSoon()
        #expect(log.takeCompaction(commitIndex: 2)?.index == 2)
    }
}
