import ClusterCore
import Testing

@testable import ClusterControl

@Suite struct FlapHistoryTests {
    private func time(_ milliseconds: UInt64) -> Instant { Instant(nanoseconds: (1000 + milliseconds) * 1_000_000) }
    private func node(_ number: UInt64) -> NodeID { NodeID(high: 0, low: number) }

    /// Fences the nodes together at each of these times.
    private func history(of nodes: [UInt64], at times: [UInt64], areExpected: Bool = false) -> FlapHistory {
        var history = FlapHistory()
        for at in times {
            let fenced = nodes.map { NodeGeneration(node: node($0), generation: at + 1) }
            history.follow(fenced: fenced, isExpected: { _ in areExpected }, now: time(at))
        }
        return history
    }

    private func flaps(_ history: FlapHistory, members: Int = 5, at now: UInt64 = 9000) -> Bool {
        history.isFlapping(node(1), ignoring: { _ in false }, memberCount: members, now: time(now))
    }

    @Test func `three fences in a minute are evidence for fifteen seconds`() {
        let three = history(of: [1], at: [0, 4000, 8000])
        #expect(flaps(three) && flaps(three, at: 22_999) && !flaps(three, at: 23_000))
        #expect(!flaps(history(of: [1], at: [0, 4000])))
        #expect(!flaps(history(of: [1], at: [0, 31_000, 62_000]), at: 62_000))
    }

    @Test func `expected fences and a replayed log are no evidence`() {
        #expect(!flaps(history(of: [1], at: [0, 4000, 8000], areExpected: true)))
        #expect(!flaps(history(of: [1], at: [8000, 8010, 8020, 8030])))
    }

    @Test func `two nodes may flap together, but not three or most`() {
        let times: [UInt64] = [0, 4000, 8000]
        #expect(flaps(history(of: [1, 2], at: times)))
        #expect(!flaps(history(of: [1, 2], at: times), members: 3))
        #expect(!flaps(history(of: [1, 2, 3], at: times), members: 48))
    }

    @Test func `another node's outage counts against the evidence, unless it has an explanation`() {
        var history = history(of: [1], at: [0, 4000, 8000])
        history.noteSilence(of: node(2), during: time(8200)...time(8500))
        #expect(!flaps(history))
        #expect(history.isFlapping(node(1), ignoring: { $0 == node(2) }, memberCount: 5, now: time(9000)))
    }

    @Test func `a fence and a silence of the same time are one outage`() {
        var history = history(of: [1], at: [600])
        for start: UInt64 in [0, 3000, 6000] {
            history.noteSilence(of: node(1), during: time(start)...time(start + 700))
        }
        #expect(!flaps(history))
        history.noteSilence(of: node(1), during: time(8000)...time(8300))
        #expect(flaps(history))
    }
}
