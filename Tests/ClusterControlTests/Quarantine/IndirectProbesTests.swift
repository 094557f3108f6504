import ClusterCore
import PeerProtocol
import Testing

@testable import ClusterControl

@Suite struct IndirectProbesTests {
    /// When the removal of member 2 is first confirmed, if a wait for it begins at 0 and member 3 is asked.
    ///
    /// - Parameter reply: the delay of the echo of a probe that is sent at that time, and the silence that it reports.
    private func confirmation(
        tickMilliseconds: UInt64 = 1,
        reply: (HealthProbe, UInt64) -> (delay: UInt64, silence: UInt16)
    ) -> UInt64? {
        var probes = IndirectProbes()
        var echoes: [UInt64: HealthProbe] = [:]
        for now: UInt64 in 30..<3000 {
            if (now - 30).isMultiple(of: tickMilliseconds) { probes.noteWaits([PeerNumber(2): .at(0)], now: .at(now)) }
            if let echo = echoes[now], probes.receive(echo, now: .at(now)) != nil { return now }
            let actions = probes.advance(to: .at(now)) { _ in (NodeID(high: 0, low: 2), [PeerNumber(3)]) }
            for case .send(var probe, _) in actions {
                let (delay, silence) = reply(probe, now)
                (probe.isEcho, probe.silentMilliseconds) = (true, silence)
                echoes[now + delay] = probe
            }
        }
        return nil
    }

    @Test func `a replica that a helper finds silent is removed by the write deadline`() throws {
        let time = try #require(confirmation { _, now in (1, UInt16(now - 30)) })
        #expect((90...100).contains(time))
    }

    @Test(arguments: [1, 1100] as [UInt64])
    func `a replica that answers the helper is removed once this node's network has proved sound`(tick: UInt64) throws {
        let time = try #require(confirmation(tickMilliseconds: tick) { _, _ in (1, 0) })
        #expect((630...640).contains(time))
    }

    @Test func `an inquiry ends with its wait`() {
        var probes = IndirectProbes()
        func isInquiring(at now: UInt64) -> Bool {
            _ = probes.advance(to: .at(now)) { _ in (NodeID(high: 0, low: 2), []) }
            return probes.nextDeadline != .distantFuture
        }
        probes.noteWaits([PeerNumber(2): .at(0)], now: .at(30))
        #expect(isInquiring(at: 5000))
        probes.noteWaits([:], now: .at(5000))
        #expect(!isInquiring(at: 5010))
    }

    /// The probes that follow a wait which is reported once, and is over 10 ms later. A helper reports that silence.
    private func probesAfterBriefWait(members: Int, silence: UInt16) -> Int {
        var probes = IndirectProbes()
        let pace = ClusterPace(members: members)
        probes.noteWaits([PeerNumber(2): .at(0)], pace: pace, now: .at(30))
        var count = 0
        for now: UInt64 in 30..<500 {
            if now == 40 { probes.noteWaits([:], pace: pace, now: .at(now)) }
            let actions = probes.advance(to: .at(now)) { _ in (NodeID(high: 0, low: 2), [PeerNumber(3)]) }
            for case .send(var probe, _) in actions {
                (probe.isEcho, probe.silentMilliseconds) = (true, silence)
                _ = probes.receive(probe, now: .at(now))
                if now >= 40 { count += 1 }
            }
        }
        return count
    }

    @Test func `in a large cluster, probes outlast a wait only after a confirmation`() {
        #expect(probesAfterBriefWait(members: 12, silence: 0) == 0)
        #expect(probesAfterBriefWait(members: 12, silence: 100) > 0)
        #expect(probesAfterBriefWait(members: 3, silence: 0) > 0)
    }

    @Test func `a node that loses packets, or only large ones, removes no replica that answers`() {
        var count = 0
        let lossy = confirmation { _, _ in
            count += 1
            return (count.isMultiple(of: 50) ? 200 : 1, 0)
        }
        #expect(lossy == nil)
        #expect(confirmation { probe, _ in (probe.isFullSize ? 10_000 : 1, 0) } == nil)
    }

    @Test func `a helper counts silence from its first unanswered probe`() {
        var watch = SuspectWatch()
        let node = NodeID(high: 0, low: 2)
        let answers = [0, 5, 70].map { watch.ask(about: node, now: .at($0)) }
        #expect(
            answers.map(\.silentMilliseconds) == [0, 5, 70] && answers.map { $0.probe != nil } == [true, false, true]
        )
        watch.noteEcho(from: node)
        #expect(watch.ask(about: node, now: .at(90)).silentMilliseconds == 0)
    }
}
