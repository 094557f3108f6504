import ClusterCore
import Testing

@testable import CacheNode

@Suite struct TurnTests {
    @Test(arguments: [([1, 1], true), ([1, 2], false), ([1], false)] as [([UInt32], Bool)])
    func `the buffer is passed on whole only if it is large and for one target`(links: [UInt32], isTaken: Bool) {
        var turn = Turn(Context(now: TestCluster.start, leaseUntil: .distantFuture))
        for link in links { turn.send(to: .link(link)) { $0.append([UInt8](repeating: 1, count: 200_000)) } }
        let taken = turn.takeBlock()?.count ?? 0
        let (left, sendCount) = (turn.bytes.count, turn.sends.count)
        #expect(taken + left == links.count * 200_000)
        #expect(isTaken ? left == 0 && sendCount == 0 : taken == 0 && sendCount == links.count)
    }
}
