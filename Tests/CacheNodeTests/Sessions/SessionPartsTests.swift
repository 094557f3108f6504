import ClusterCore
import Testing

@testable import CacheNode

@Suite struct WriteOrderTests {
    @Test func `only the slice of a write waits, until its last write has ended`() {
        var order = WriteOrder()
        order.began(7)
        order.began(7)
        order.ended(7)
        var waits = [order.mustWait(for: 7), order.mustWait(for: 8), order.mustWait(for: 7 + 64)]
        order.ended(7)
        waits.append(order.mustWait(for: 7))
        #expect(waits == [true, false, false, false])
    }

    @Test func `slices that share a bucket do not wait for each other`() {
        var order = WriteOrder()
        order.began(7)
        var waits = [order.mustWait(for: 7 + 1024)]
        order.began(7 + 1024)
        order.ended(7)
        waits += [order.mustWait(for: 7), order.mustWait(for: 7 + 1024)]
        order.ended(7 + 1024)
        waits.append(order.mustWait(for: 7 + 1024))
        #expect(waits == [false, false, true, false])
    }

    @Test func `every slice waits for a flush`() {
        var order = WriteOrder()
        order.beganFlush()
        let during = order.mustWait(for: 3)
        order.endedFlush()
        let after = order.mustWait(for: 3)
        #expect(during && !after)
    }
}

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
