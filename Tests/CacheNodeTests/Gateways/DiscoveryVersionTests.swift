import ClusterCore
import Testing

@testable import CacheNode

@Suite struct DiscoveryVersionTests {
    private static let start: UInt32 = 1_800_000_000

    private func at(_ seconds: UInt32) -> Now {
        Now(instant: Instant(nanoseconds: 0), unixMilliseconds: UInt64(Self.start + seconds) * 1000)
    }

    /// Returns the new version.
    private func change(_ clients: inout Topology.Clients, members: UInt32, at seconds: UInt32) -> UInt32 {
        clients.update(endpoints: (1...members).map { Endpoint(.v4($0), port: 1) }, secured: [], now: at(seconds))
        return clients.version(at: at(seconds))
    }

    @Test func `every change raises the discovery version, also within a second and when the clock goes back`() {
        var clients = Topology.Clients()
        let versions = zip(1...6 as ClosedRange<UInt32>, [5, 5, 5, 0, 18, 100] as [UInt32]).map {
            change(&clients, members: $0, at: $1) - Self.start
        }
        #expect(versions == [5, 6, 7, 8, 19, 100])
        #expect(change(&clients, members: 6, at: 1000) == Self.start + 100)
    }

    @Test func `the last list overtakes that of a node which was ahead and has left`() {
        var (gone, staying) = (Topology.Clients(), Topology.Clients())
        let known = (1...6).map { change(&gone, members: $0, at: 0) }.max() ?? 0
        _ = change(&staying, members: 6, at: 0)
        #expect(change(&staying, members: 5, at: 1) < known)
        #expect(staying.version(at: at(11)) > known)
        #expect(staying.version(at: at(1000)) == staying.version(at: at(11)))
    }
}
