import ClusterCore
import Raft
import SliceTable
import Testing

@testable import ClusterLog

/// The non-voter of a pair starts first. Forking the log would invalidate both saved stores.
@Suite struct SavedSliceWaitTests {
    private static func at(_ seconds: UInt64) -> Instant { Instant(nanoseconds: seconds * 1_000_000_000) }

    /// The whole seconds until the node forks the log, if the voter never responds.
    ///
    /// - Parameter voterSeenAfter: after how many seconds gossip shows the voter alive.
    private func secondsUntilFork(waits: Bool, voterSeenAfter: UInt64? = nil) throws -> UInt64? {
        let (own, voter) = (
            NodeGeneration(node: NodeID(high: 0, low: 1), generation: 1),
            NodeGeneration(node: NodeID(high: 0, low: 2), generation: 1)
        )
        var configuration = ClusterLogConfiguration()
        (configuration.branchMilliseconds, configuration.sliceCount) = (3000, 16)
        let stored = ClusterLog.founding([voter.node], configuration)
        var now = Self.at(0)
        var log = try ClusterLog(
            nodeGeneration: own,
            stored: stored,
            configuration: configuration,
            now: now,
            randomSeed: 1
        )
        if waits { log.savedSlices = SavedSliceWait(until: Self.at(30)) }
        while now < Self.at(60) {
            now = now.advanced(byMilliseconds: 10)
            if now == voterSeenAfter.map(Self.at) {
                log.update(
                    members: [LogMember(nodeGeneration: own), LogMember(nodeGeneration: voter)],
                    desired: .none,
                    now: now
                )
            }
            var effects: [ClusterLogEffect] = []
            log.advance(to: now, effects: &effects)
            if effects.contains(.separate) { return (now.milliseconds(since: Self.at(0)) + 500) / 1000 }
        }
        return nil
    }

    @Test func `a node does not fork the log while it waits for a voter with a saved store`() throws {
        #expect(try secondsUntilFork(waits: false) == 3)
        #expect(try secondsUntilFork(waits: true) == 33)
    }

    @Test func `a voter that has come back gets the usual time to answer`() throws {
        #expect(try secondsUntilFork(waits: true, voterSeenAfter: 5) == 8)
    }
}
