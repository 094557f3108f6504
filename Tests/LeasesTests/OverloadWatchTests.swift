import ClusterCore
import Testing

@testable import Leases

@Suite struct OverloadWatchTests {
    private let nodes = (1...4).map { NodeID(high: 0, low: $0) }

    private func at(_ milliseconds: UInt64) -> Instant { Instant(nanoseconds: (100_000 + milliseconds) * 1_000_000) }

    @Test func `the delay grows only from three late nodes on`() {
        var watch = OverloadWatch()
        watch.advance(late: Array(nodes[..<2]), now: at(0))
        #expect(watch.factor(for: nodes[0]) == 1)
        watch.advance(late: Array(nodes[..<3]), now: at(60))
        #expect(watch.factor(for: nodes[0]) == OverloadWatch.silenceFactor)
    }

    @Test func `late nodes that ping again protect the last one for a while`() {
        var watch = OverloadWatch()
        watch.advance(late: nodes, now: at(0))
        for node in nodes[..<3] { watch.notePing(of: node, now: at(0)) }
        watch.advance(late: [nodes[3]], now: at(OverloadWatch.memoryMilliseconds - 1))
        #expect(watch.factor(for: nodes[3]) == OverloadWatch.overloadFactor)
        watch.advance(late: [nodes[3]], now: at(OverloadWatch.memoryMilliseconds))
        #expect(watch.factor(for: nodes[3]) == 1)
    }

    @Test func `a node whose process has ended is not waited for`() {
        var watch = OverloadWatch()
        watch.noteDisconnection(of: nodes[0], now: at(0))
        watch.advance(late: nodes, now: at(300))
        #expect(watch.factor(for: nodes[0]) == 1 && watch.factor(for: nodes[1]) > 1)
    }
}
