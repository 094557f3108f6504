import ClusterCore
import Testing

@testable import CacheNode

@Suite struct ReplyQueueTests {
    @Test func `replies leave in the order of their places`() {
        var queue = ReplyQueue()
        queue.write { $0.append("a") }
        let (first, second) = (queue.reserve(), queue.reserve())
        queue.write { $0.append("d") }
        queue.fill(second) { $0.append("c") }
        let before = queue.output.array()
        queue.fill(first) { $0.append("b") }
        let (after, placeCount) = (queue.output.array(), queue.placeCount)
        #expect(before == Array("a".utf8))
        #expect(after == Array("abcd".utf8))
        #expect(placeCount == 0)
    }
}

@Suite struct SessionSchedulerTests {
    private let session = ClientSession(token: 0, itemBytesMax: 1024)

    @Test func `a session is listed once until it is taken`() {
        var scheduler = SessionScheduler()
        scheduler.resume(session)
        scheduler.resume(session)
        var counts = [scheduler.takeTouched().count, scheduler.takeTouched().count]
        scheduler.resume(session)
        counts.append(scheduler.takeTouched().count)
        #expect(counts == [1, 0, 1])
    }

    @Test func `a starved session reads nothing until there is room`() {
        var scheduler = SessionScheduler()
        scheduler.starve(session)
        #expect(!session.mayRead && !session.wantsResume)
        scheduler.resumeStarved()
        let next = scheduler.takeNextTouched()
        #expect(next === session && session.wantsResume)
    }
}
