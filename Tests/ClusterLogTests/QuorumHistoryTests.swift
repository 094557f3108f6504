import ClusterCore
import Testing

@testable import ClusterLog

@Suite struct QuorumHistoryTests {
    private func stamp(servedFor milliseconds: UInt64, hasQuorum: Bool = true) -> LogStamp {
        LogStamp { ($0.servingMilliseconds, $0.hasQuorum) = (milliseconds, hasQuorum) }
    }

    @Test func `the serving time starts with the first usable lease, and only a longer one is adopted`() {
        var history = QuorumHistory()
        history.noteLease(until: at(700), isRegistered: false, now: at(0))
        history.noteLease(until: at(900), isRegistered: true, now: at(200))
        history.adoptServingTime(of: stamp(servedFor: 50), now: at(300))
        #expect(history.servingMilliseconds(at: at(400)) == 200)
        history.adoptServingTime(of: stamp(servedFor: 5000), now: at(400))
        #expect(history.servingMilliseconds(at: at(500)) == 5100)
    }

    @Test func `a fork is lost to a side with a quorum, unless this side has one too and has served as long`() {
        var history = QuorumHistory()
        history.noteLease(until: at(700), isRegistered: true, now: at(0))
        #expect(!history.losesFork(to: stamp(servedFor: 5000, hasQuorum: false), now: at(700)))
        #expect(history.losesFork(to: stamp(servedFor: 0), now: at(700)))
        #expect([500, 501].map { history.losesFork(to: stamp(servedFor: $0), now: at(500)) } == [false, true])
    }

    @Test func `a node may have served beside another side only if its lease reached that side's start`() {
        var history = QuorumHistory()
        #expect(!history.mayHaveServed(beside: stamp(servedFor: .max), now: at(0)))
        history.noteLease(until: at(700), isRegistered: true, now: at(0))
        #expect(
            [299, 300].map { history.mayHaveServed(beside: stamp(servedFor: $0), now: at(1000)) } == [false, true]
        )
    }
}
