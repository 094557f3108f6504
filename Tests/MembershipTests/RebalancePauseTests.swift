import ClusterCore
import MembershipSimulation
import Testing

@testable import Membership

@Suite struct `The rebalance pause` {
    private static let window: UInt64 = 4000

    /// A rebalance pause, and the member states that it observes.
    private struct Course {
        var rebalancePause = RebalancePause(milliseconds: 30_000)
        var now = Instant(nanoseconds: 1 << 40)
        var found: [RebalancePause.Trouble] = []

        mutating func wait(_ milliseconds: UInt64) { now = now.advanced(byMilliseconds: milliseconds) }

        mutating func lose(_ number: UInt64, _ liveness: Liveness = .suspect) {
            found.removeAll { $0.id.low == number }
            let record = MemberRecord(
                id: NodeID(high: 0, low: number),
                generation: 1,
                lifecycle: .up,
                liveness: liveness,
                name: "n\(number)",
                client: GossipSimulator.endpoint(1),
                cluster: GossipSimulator.endpoint(1),
                admin: GossipSimulator.endpoint(1)
            )
            found.append(RebalancePause.Trouble(record, since: now))
            found.sort { $0.id < $1.id }
        }

        mutating func look(_ ringSize: Int, isUnwell: Bool = false, isDue: Bool = false) -> MembershipEvent? {
            rebalancePause.advance(
                found: found,
                ringSize: ringSize,
                isUnwell: isUnwell,
                isRemovalDue: isDue,
                windowMilliseconds: window,
                now: now
            )
        }
    }

    @Test(arguments: [
        (1, 1, false), (1, 2, false), (1, 3, false), (2, 3, true), (2, 5, true), (2, 6, false), (3, 9, false),
        (4, 9, true),
    ])
    func `rebalancing pauses when at least two members and over a third fail`(
        lost: Int,
        ringSize: Int,
        isRebalancePaused: Bool
    ) {
        var course = Course()
        for number in 1...lost { course.lose(UInt64(number)) }
        let names = (1...lost).map { "n\($0)" }
        #expect(course.look(ringSize) == (isRebalancePaused ? .braked(lost: names, ringSize: ringSize) : nil))
        #expect((course.rebalancePause.engagement != nil) == isRebalancePaused)
    }

    @Test func `members that fail one after another do not count as one mass failure`() {
        var course = Course()
        course.lose(1)
        #expect(course.look(5) == nil)
        course.wait(3000)
        course.lose(1, .down)
        #expect(course.look(5) == nil)
        course.wait(Self.window + 1)
        course.lose(2)
        #expect(course.look(5) == nil)
        // But two failures within one window count together.
        course.wait(2000)
        course.lose(3)
        #expect(course.look(5) == .braked(lost: ["n2", "n3"], ringSize: 5))
    }

    @Test func `a pause ends 30 s after the first removal that it delayed, and does not recur for the same members`() {
        var course = Course()
        course.lose(1)
        course.lose(2)
        #expect(course.look(5) == .braked(lost: ["n1", "n2"], ringSize: 5))
        course.wait(25_000)
        course.lose(1, .down)
        course.lose(2, .down)
        #expect(course.look(5) == nil)
        #expect(course.rebalancePause.engagement?.until == nil)
        #expect(course.look(5, isDue: true) == nil)
        #expect(course.rebalancePause.engagement?.until == course.now.advanced(byMilliseconds: 30_000))
        course.wait(29_999)
        #expect(course.look(5, isDue: true) == nil)
        course.wait(1)
        #expect(course.look(5, isDue: true) == .brakeEnded(.elapsed))
        #expect(course.look(5, isDue: true) == nil)
        // Two further failures start a new pause.
        course.lose(3)
        course.lose(4)
        #expect(course.look(5) == .braked(lost: ["n3", "n4"], ringSize: 5))
    }

    @Test func `a pause ends when all members are back`() {
        var course = Course()
        course.lose(1)
        course.lose(2)
        #expect(course.look(4) != nil)
        course.found = []
        #expect(course.look(4) == .brakeEnded(.recovered))
        #expect(course.look(4) == nil)
    }

    @Test func `a refuted suspicion does not delay the removal of a single dead member`() {
        var course = Course()
        course.lose(1, .down)
        course.lose(2)
        #expect(course.look(3) == .braked(lost: ["n1", "n2"], ringSize: 3))
        course.found.removeLast()
        #expect(course.look(3) == .brakeEnded(.recovered))
        course.wait(30_000)
        #expect(course.look(3, isDue: true) == nil)
    }

    @Test func `an operator's release holds until the lost members return and fail again`() {
        var course = Course()
        #expect(course.rebalancePause.release() == nil)
        course.lose(1)
        course.lose(2)
        #expect(course.look(4) != nil)
        #expect(course.rebalancePause.release() == .brakeEnded(.released))
        course.lose(1, .down)
        course.lose(2, .down)
        #expect(course.look(4, isDue: true) == nil)
        course.found = []
        #expect(course.look(4) == nil)
        course.lose(1)
        course.lose(2)
        #expect(course.look(4) == .braked(lost: ["n1", "n2"], ringSize: 4))
    }

    @Test func `a node with poor local health removes no member for 30 s, and all lost ones once it recovers`() {
        var course = Course()
        #expect(course.look(5, isUnwell: true) == nil)
        course.lose(1, .down)
        #expect(course.look(5, isUnwell: true) == nil)
        #expect(course.look(5, isUnwell: true, isDue: true) == .braked(lost: [], ringSize: 5))
        course.wait(30_000)
        #expect(course.look(5, isUnwell: true, isDue: true) == .brakeEnded(.elapsed))
        course.wait(10)
        #expect(course.look(5, isUnwell: true, isDue: true) == nil)
        #expect(course.look(5) == nil)
        course.lose(2, .down)
        #expect(course.look(5, isUnwell: true, isDue: true) == .braked(lost: [], ringSize: 5))
    }
}
