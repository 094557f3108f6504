import ClusterCore
import Testing

@testable import CacheNode

@Suite struct TurnTests {
    /// Each frame has its link and its size.
    @Test(
        arguments: [
            ([(1, 200_000), (1, 200_000)], 0, 0), ([(1, 100), (2, 65_536)], 100, 1), ([(1, 65_536), (2, 100)], nil, 2),
            ([(1, 20_000)], nil, 1), ([(1, 900_000), (2, 40_000)], nil, 2),
        ] as [([(UInt32, Int)], Int?, Int)]
    )
    func `the last frames to one target keep the buffer if they fill enough of it`(
        frames: [(link: UInt32, bytes: Int)],
        start: Int?,
        sendsLeft: Int
    ) {
        var turn = Turn(Context(now: TestCluster.start, leaseUntil: .distantFuture))
        for frame in frames {
            turn.send(to: .link(frame.link)) { $0.append([UInt8](repeating: 1, count: frame.bytes)) }
        }
        let (found, left) = (turn.removeBlock(), turn.sends.count)
        #expect(found == start && left == sendsLeft)
    }
}
