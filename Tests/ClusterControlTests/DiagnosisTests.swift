import ClusterCore
import Membership
import TestSupport
import Testing

@testable import ClusterControl

@Suite struct SlowMembersTests {
    private func record(_ number: Int, zone: String = "") -> MemberRecord {
        let endpoint = Endpoint(.v4(UInt32(number)), port: 1)
        var record = MemberRecord(
            id: NodeID(high: 0, low: UInt64(number)),
            generation: 1,
            lifecycle: .up,
            name: "n\(number)",
            client: endpoint,
            cluster: endpoint,
            admin: endpoint
        )
        record.zone = zone
        return record
    }

    /// What n1 makes of these round trips to n2, n3 and so on. `change` applies to the last.
    private func slow(_ milliseconds: UInt64..., change: (inout SlowMembers.Sample) -> Void = { _ in }) -> SlowMembers?
    {
        var samples = milliseconds.enumerated().map {
            SlowMembers.Sample(record: record($0 + 2), microseconds: $1 * 1000, isSteady: true)
        }
        change(&samples[samples.count - 1])
        return SlowMembers(samples, own: record(1))
    }

    @Test func `the outliers are named, with both times`() {
        expect(slow(1, 300)?.sentence, mentions: "n3 … slowly … n1 … 300 ms … 1.0 ms")
        #expect(slow(1, 40, 2, 300)?.names == ["n3", "n5"])
    }

    @Test func `a short delay, a common one, a single late answer and a witness are no finding`() {
        #expect(slow(1, 24) == nil)
        #expect(slow(30, 60) == nil)
        #expect(slow(1, 300) { $0.isSteady = false } == nil)
        #expect(slow(1, 300) { $0.record.weight = 0 } == nil)
    }

    @Test func `another zone may be farther away`() {
        #expect(slow(1, 60) { $0.record.zone = "b" } == nil)
        #expect(slow(1, 100) { $0.record.zone = "b" }?.names == ["n3"])
    }

    @Test func `a node with slow round trips to all members names none of them`() {
        expect(slow(300, 301)?.sentence, mentions: "n1 … all other members … 300 ms")
    }

    @Test func `beyond the limit of a replica's deadline, the nodes are too far apart`() {
        #expect(slow(1, 200)?.sentence.contains("too far apart") == false)
        for distant in [slow(1, 201), slow(80, 300), slow(300, 301), slow(1, 40, 300)] {
            expect(distant?.sentence, mentions: "too far apart … 200 ms")
            #expect(distant?.isSevere == true)
        }
    }

    @Test func `a replica's deadline follows only a steady round trip, up to the limit`() {
        func allowed(_ milliseconds: UInt64...) -> UInt64? {
            var trips = RoundTrips()
            for sample in milliseconds { trips.note(nanoseconds: sample * 1_000_000) }
            return ReplicationLink.allowedMilliseconds(trips)
        }
        let found: [UInt64?] = [
            allowed(150, 150), allowed(1, 300, 300), allowed(152, 190, 155), allowed(400, 400, 400),
        ]
        #expect(found == [nil, nil, 150, 200])
    }

    @Test func `a long delay is not called healthy`() {
        var condition = ClusterCondition(members: (1...3).map { .init(name: "n\($0)") }, votes: 3)
        condition.placements = [[0, 1]]
        condition.slowMembers = slow(1, 40)
        #expect(condition.health.sentence.hasPrefix("healthy") && condition.impairmentWarnings.count == 1)
        condition.slowMembers = slow(1, 300)
        #expect(condition.health.sentence.hasPrefix("fully replicated"))
        expect(condition.health.advice, mentions: "network … CPU … n3")
    }
}

@Suite struct OwnPausesTests {
    /// The measured time of a sync that begins at 0 and ends with the last call. The thread is due 60 ms after each.
    private func sync(calls: [UInt64]) -> (milliseconds: UInt64, starvation: String?) {
        var (pauses, meter) = (OwnPauses(now: .at(0)), SyncMeter())
        meter.beginWrite(at: pauses.runningTime)
        for (last, time) in zip([0] + calls, calls) { pauses.noteCall(due: .at(last + 60), now: .at(time)) }
        meter.finishWrite(at: pauses.runningTime)
        return (meter.milliseconds(at: .at(100_000)), pauses.starvation(now: .at(calls.last ?? 0)))
    }

    @Test func `a slow sync counts while the process runs`() {
        #expect(sync(calls: [61, 122, 183, 200]).milliseconds == 200)
    }

    @Test func `a pause and a throttled process are no slow disk`() {
        #expect(sync(calls: [750, 751]).milliseconds == 1)
        #expect(sync(calls: [90, 100, 190, 191]).milliseconds == 11)
    }

    @Test func `one late write among fast ones is no slow disk, unless it stalls`() {
        var meter = SyncMeter()
        let shown = ([1, 300, 200, 400] as [UInt64]).map { milliseconds in
            meter.beginWrite(at: .at(0))
            meter.finishWrite(at: .at(milliseconds))
            return meter.milliseconds(at: .at(milliseconds))
        }
        #expect(shown == [1, 1, 1, 200])
        meter.beginWrite(at: .at(0))
        #expect([900, 1500].map { meter.milliseconds(at: .at($0)) } == [200, 1500])
    }

    @Test func `only several recent pauses are starvation`() {
        #expect(sync(calls: [800, 1600]).starvation == nil)
        expect(sync(calls: [800, 1600, 2500]).starvation, mentions: "3 times … 10 s … 840 ms")
        #expect(sync(calls: [800, 1600, 12_000]).starvation == nil)
    }
}

@Suite struct RereplicationForecastTests {
    /// The cache has so many bytes without its replicas.
    private func percent(of bytes: Double, rooms: Double..., replicas: Int = 1) -> Int? {
        RereplicationForecast.evictedPercent(sliceBytes: bytes / Double(Slice.count), rooms: rooms, replicas: replicas)
    }

    @Test func `full nodes lose the share of the dead one`() {
        #expect(percent(of: 150, rooms: 100, 100) == 33)
        #expect(percent(of: 250, rooms: 100, 100, 100, 100) == 20)
        #expect(percent(of: 150, rooms: 50, 200) == 67)
    }

    @Test func `nothing is announced if the items fit, or if nothing is copied`() {
        #expect(percent(of: 100, rooms: 100, 100) == nil)
        #expect(percent(of: 100, rooms: 100) == nil)
        #expect(percent(of: 100, rooms: 100, 100, replicas: 2) == nil)
    }
}

@Suite struct RereplicationOutlookTests {
    private func warning(after seconds: UInt64, percent: Int?, parts: Int = 0, evictsAfter: UInt64 = 900) -> String? {
        RereplicationOutlook(
            names: ["n3"],
            waitedMilliseconds: seconds * 1000,
            delayMilliseconds: 30_000,
            evictionDelayMilliseconds: evictsAfter * 1000,
            releasedParts: parts,
            evictedPercent: percent
        ).warning
    }

    @Test func `the warning says what is copied, and when the rest evicts`() {
        expect(
            warning(after: 10, percent: 33),
            mentions: "n3 … in 20 s copies only what fits … in 890 s will evict … 33%"
        )
        expect(
            warning(after: 45, percent: 9, parts: 3),
            mentions: "what fits … 42% … in 855 s … 9% … 'henge forget n3'"
        )
        expect(warning(after: 45, percent: nil, parts: 6), mentions: "what fits … 85% … in 855 s may evict")
    }

    @Test func `an explicit delay evicts at its end`() {
        expect(warning(after: 10, percent: 33, evictsAfter: 30), mentions: "n3 in 20 s will evict … cluster.fill-delay")
    }

    @Test func `items that fit cause no warning`() {
        #expect(warning(after: 10, percent: nil) == nil && warning(after: 30, percent: nil) == nil)
    }
}
