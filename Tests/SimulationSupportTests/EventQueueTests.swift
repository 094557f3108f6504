import ClusterCore
import SimulationSupport
import Testing

@Suite struct EventQueueTests {
    @Test func `an empty queue has no next event`() {
        var queue = EventQueue<Int, String>()
        #expect(queue.isEmpty)
        #expect(queue.nextTime == nil)
        #expect(queue.next()?.kind == nil)
    }

    @Test func `events with the same time keep the order of their scheduling`() {
        var queue = EventQueue<Int, String>()
        queue.schedule("first", at: 1)
        queue.schedule("third", at: 5)
        queue.schedule("second", at: 2)
        #expect(queue.next()?.kind == "first")
        // This one reuses the slot of the first, which is lower than that of the third.
        queue.schedule("fourth", at: 5)
        var rest: [String] = []
        while let event = queue.next() { rest.append(event.kind) }
        #expect(rest == ["second", "third", "fourth"])
    }

    @Test func `the queue keeps no reference to an event that it has returned`() {
        final class Payload {}
        var queue = EventQueue<Int, Payload>()
        var payload = Payload()
        queue.schedule(payload, at: 1)
        _ = queue.next()
        let isReleased = withExtendedLifetime(queue) { isKnownUniquelyReferenced(&payload) }
        #expect(isReleased)
    }

    @Test(arguments: UInt64(1)...4)
    func `random operations give the order of a sorted list`(seed: UInt64) throws {
        var random = Xoshiro256(seed: seed)
        var queue = EventQueue<Int, Int>()
        var list: [(time: Int, kind: Int)] = []
        for kind in 0..<2000 {
            if list.isEmpty || Int.random(in: 0..<5, using: &random) < 3 {
                // Few distinct times, so that most events tie.
                let time = Int.random(in: 0..<20, using: &random)
                queue.schedule(kind, at: time)
                list.insert((time, kind), at: list.firstIndex { $0.time > time } ?? list.endIndex)
            } else {
                let expected = list.removeFirst()
                let event = queue.next()
                try #require(event?.time == expected.time && event?.kind == expected.kind)
            }
            try #require(queue.nextTime == list.first?.time && queue.isEmpty == list.isEmpty)
        }
    }
}
