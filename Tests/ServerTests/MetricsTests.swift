import Testing

@testable import NodeAdmin

@Suite struct MetricsTests {
    @Test func `a label cannot end its line or its quotes`() {
        var page = Metrics.Page()
        page.sample("m", [("tenant", "a\"b\\c\nd")], 1)
        #expect(page.text == #"m{tenant="a\"b\\c\nd"} 1"# + "\n")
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
