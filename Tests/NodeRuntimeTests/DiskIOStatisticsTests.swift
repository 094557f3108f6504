import Testing

@testable import NodeRuntime

@Suite struct DiskIOStatisticsTests {
    @Test func `AIO counts as refused while threads do most of the recent reads`() {
        var loop = DiskIOStatistics()
        func isRefused(after count: Int, refusingOneIn share: Int) -> Bool {
            for read in 0..<count { loop.noteAIORead(isRefused: read % share == 0) }
            var sum = DiskIOStatistics()
            sum.add(loop)
            return sum.isAIORefused
        }
        #expect(!isRefused(after: 3, refusingOneIn: 1))
        #expect(isRefused(after: 10_000, refusingOneIn: 1))
        #expect(!isRefused(after: 2000, refusingOneIn: 10))
    }
}
