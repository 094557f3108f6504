import ClusterCore
import Testing

@testable import ClusterControl

@Suite struct ProfileTrackerTests {
    private func settings(_ replicas: Int, fenceDelay: UInt64 = 600) -> ClusterSettings {
        ClusterSettings(replicas: replicas, partition: .auto, fenceDelayMilliseconds: fenceDelay)
    }

    private func tracker() -> ProfileTracker {
        ProfileTracker(storedVersion: .oldest, settings: settings(1), retryMilliseconds: 100)
    }

    @Test func `differing settings are warned about once for each set of values`() {
        var tracker = tracker()
        let warnings = [1, 2, 2, 3, 1, 3].map { tracker.takeWarning(own: settings($0)) }
        #expect(warnings.map { $0 != nil } == [false, true, false, true, false, true])
        #expect(warnings[1]?.hasSuffix("values when all members have them") == true)
    }

    @Test func `the warning names both fence delays`() throws {
        var tracker = tracker()
        let warning = tracker.takeWarning(own: settings(1, fenceDelay: 2000))
        let words = try #require(warning).split(separator: " ").filter { $0.hasPrefix("fence-delay") }
        #expect(words == ["fence-delay=2000ms,", "fence-delay=600ms;"])
    }

    @Test func `a node with an old directory uses the formats of the oldest version`() {
        let tracker = ProfileTracker(storedVersion: .second, settings: settings(1), retryMilliseconds: 100)
        #expect(tracker.version == .oldest && tracker.storedVersion == .second)
    }

    @Test func `after a finalization, a report with the previous size of CAS values is no difference for a while`() {
        var (tracker, short) = (tracker(), settings(1))
        short.hasShortUniques = true
        tracker.setVersion(.sixth, now: .at(0))
        _ = tracker.adopt(short, now: .at(0))
        #expect(tracker.lagsBehindFinalization(settings(1), now: .at(9999)))
        #expect(!tracker.lagsBehindFinalization(settings(2), now: .at(0)))
        #expect(!tracker.lagsBehindFinalization(settings(1), now: .at(10_000)))
    }

    @Test func `adopting the same settings is no change`() {
        var tracker = tracker()
        let changes = [1, 2, 2].map { tracker.adopt(settings($0), now: Instant(nanoseconds: 0)) }
        #expect(changes == [false, true, false])
    }

    @Test func `a proposal is not repeated before the retry interval`() {
        var tracker = tracker()
        tracker.noteProposal(at: .at(10))
        #expect(!tracker.mayPropose(at: .at(109)))
        #expect(tracker.mayPropose(at: .at(110)))
    }
}
