import AdminServer
import TestSupport
import Testing

@testable import NodeAdmin

@Suite struct FlushOriginTests {
    private func flush(
        _ tenant: String? = "shop",
        from host: String = "web1",
        during: ClosedRange<UInt64> = 50_400...50_410,
        times: Int = 1,
        change: (inout FlushReport) -> Void = { _ in }
    ) -> EventReport {
        var report = FlushReport(tenant: tenant, user: nil, byOperator: false, complete: true)
        change(&report)
        return EventReport(report, host: host, during: during, times: times)
    }

    /// The sentence for a key that was flushed in second 50.
    private func sentence(
        _ events: [EventReport],
        key: NamedKey = NamedKey("page:1", tenant: "shop"),
        isSession: Bool = false,
        outage: UInt64? = nil
    ) -> String? {
        FlushOrigin(of: key, isSession: isSession, removedAt: 50_000).sentence(events: events, outageFlushedAt: outage)
    }

    @Test func `a flush is named with its application, host and prefix`() {
        #expect(sentence([flush()]) == "A flush removed the item: flush_all of shop from web1.")
        let event = flush(change: { ($0.byOperator, $0.prefixes) = (true, ["page:"]) })
        expect(sentence([event]), mentions: "flush of shop … 'page:' … web1")
    }

    @Test func `only a flush of all tenants is named for the keys of others`() {
        let everything = flush(nil, change: { $0.byOperator = true })
        #expect(sentence([flush("blog"), flush(nil)]) == nil)
        #expect(sentence([flush()], key: NamedKey("page:1")) == nil)
        #expect(sentence([flush(nil)], key: NamedKey("page:1")) != nil)
        #expect(sentence([everything]) != nil)
        let delayed = flush(nil, during: 40_000...40_010, change: { $0.dueUnixMilliseconds = 50_000 })
        for event in [delayed, flush(nil, change: { $0.allTenants = true })] {
            expect(sentence([event]), mentions: "flush_all of all tenants … web1")
            #expect(event.concerns(tenant: "shop"))
        }
        #expect(!flush(nil).concerns(tenant: "shop"))
    }

    @Test func `a flush that spares the key is not named`() {
        let other = flush(change: { $0.prefixes = ["cart:", "page:12"] })
        let excepting = flush(change: { $0.except = ["page:"] })
        let sparing = flush(change: { $0.exceptSessions = true })
        #expect(sentence([other, excepting, sparing], isSession: true) == nil)
        #expect(sentence([sparing]) != nil)
    }

    @Test func `masked and escaped prefixes are compared with the key`() {
        let masked = flush(change: { $0.prefixes = ["session:..."] })
        let escaped = flush(change: { $0.prefixes = [KeyBytes([0x61, 0xc3]).description] })
        #expect(sentence([masked, escaped]) == nil)
        #expect(sentence([masked], key: NamedKey("session:abc", tenant: "shop")) != nil)
        #expect(sentence([escaped], key: NamedKey(bytes: [0x61, 0xc3, 0xbc], tenant: "shop")) != nil)
    }

    @Test func `a flush or its repeats must reach into the second of the removal`() {
        #expect(sentence([flush(during: 49_000...49_800), flush(during: 51_200...51_300)]) == nil)
        #expect(sentence([flush(during: 49_500...50_000)]) != nil)
        #expect(sentence([flush(during: 50_999...52_000)]) != nil)
        #expect(sentence([flush(during: 20_000...70_000, times: 9)]) != nil)
    }

    @Test func `a delayed flush counts when it is due`() {
        func delayed(_ during: ClosedRange<UInt64>, due: UInt64, times: Int = 1) -> [EventReport] {
            [flush(during: during, times: times, change: { $0.dueUnixMilliseconds = due })]
        }
        #expect(sentence(delayed(50_400...50_410, due: 60_000)) == nil)
        #expect(sentence(delayed(10_000...10_010, due: 49_000)) == nil)
        #expect(sentence(delayed(10_000...10_010, due: 50_000)) != nil)
        #expect(sentence(delayed(45_000...55_000, due: 60_000, times: 2)) != nil)
        #expect(sentence(delayed(46_000...55_000, due: 60_000, times: 2)) == nil)
    }

    @Test func `all flushes that fit are named, each once`() {
        let both = sentence([flush(from: "web2"), flush(), flush()])
        expect(both, mentions: "flush_all … shop … web1 … flush_all … shop … web2")
        #expect(both?.ranges(of: "web1").count == 1)
        expect(sentence([], outage: 50_700), mentions: "cluster … outage")
        #expect(sentence([], outage: 49_700) == nil)
        expect(sentence([flush()], outage: 50_700), mentions: "web1 … outage")
    }
}
