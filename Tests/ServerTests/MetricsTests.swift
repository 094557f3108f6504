import AdminServer
import Testing

@testable import NodeAdmin

@Suite struct MetricsTests {
    @Test func `a label cannot end its line or its quotes`() {
        var page = Metrics.Page()
        page.sample("m", [("tenant", "a\"b\\c\nd")], 1)
        #expect(page.text == #"m{tenant="a\"b\\c\nd"} 1"# + "\n")
    }

    @Test func `cache-aside has a series for each prefix, and none while it is off`() {
        var page = Metrics.Page()
        page.add([CacheAsideReport]())
        #expect(page.text.isEmpty)
        var report = CacheAsideReport(prefix: "a\"")
        (report.refills, report.shortenedRefills, report.staleSets) = (1, 2, 3)
        (report.unverifiedSets, report.queriesSaved, report.waitTimeouts, report.heldSets) = (4, 5, 6, 7)
        page.add([report])
        let names = [
            "refills", "shortened_refills", "stale_sets", "unverified_sets", "queries_saved", "wait_timeouts",
            "held_sets",
        ]
        let expected = zip(names, 1...).map { #"henge_cache_aside_\#($0)_total{prefix="a\""} \#($1)"# }
        #expect(page.text.split(separator: "\n").filter { !$0.hasPrefix("#") }.map(String.init) == expected)
    }

    @Test func `a histogram has bounds in seconds, and ends with all observations`() {
        var page = Metrics.Page()
        page.histogram("m", [], bounds: [250, 2_000_000], counts: [1, 3, 4], sum: "7")
        let lines = [
            #"m_bucket{le="0.00025"} 1"#, #"m_bucket{le="2"} 3"#, #"m_bucket{le="+Inf"} 4"#, "m_sum 7", "m_count 4", "",
        ]
        #expect(page.text == lines.joined(separator: "\n"))
    }

    @Test(arguments: [
        ("VmRSS:\t  50 kB\nRssShmem:\t  10 kB\n", 400, 440), ("VmRSS:\t 440 kB\nRssShmem:\t 400 kB\n", 400, 440),
        ("VmRSS:\t  50 kB\nRssShmem:\t  10 kB\n", 0, 50), ("VmRSS:\t50 kB\n", 400, 400),
    ])
    func `resident memory counts the whole store once`(_ status: String, _ storeKiB: Int, _ expectedKiB: Int) {
        let bytes = ResidentMemory.bytes(status: status, storeBytes: storeKiB << 10)
        #expect(bytes == expectedKiB << 10)
    }
}
