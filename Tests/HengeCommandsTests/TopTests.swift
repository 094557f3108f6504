import Testing

@testable import AdminServer
@testable import HengeCommands

@Suite struct TopTests {
    /// A report with data in every section; the last node is down.
    private func report(nodes: Int) -> TopReport {
        let members = (1...nodes).map { member("n\($0)", .up, $0 == nodes ? .down : .alive) }
        var overview = sampleOverview(cluster("n1", members, tasks: [drainTask(62)]))
        overview.transfers = [Transfer(from: "n3", to: "n1", bytesPerSecond: 9 << 20)]
        let traffic = TrafficReport(
            hotKeys: [
                .init(name: "session:8f", reads: 2140, hits: 1070),
                .init(name: "\u{1b}[2J" + String(repeating: "鍵", count: 80), writes: 5),
            ],
            prefixes: (1...100).map { .init(name: "p\($0)", reads: 1) }
        )
        return TopReport(
            overview: overview,
            contacts: Contacts(status: overview.status, place: .socket(path: "/none")),
            events: .success(sampleEvents),
            traffic: .success(traffic),
            history: .success(HistoryReport(node: "n1", samples: [])),
            tenants: .success(TenantList(tenants: [.init(name: "shop")]))
        )
    }

    private func screen(_ report: TopReport, after keys: String = "", size: Screen.Size = .usual) -> [String] {
        var view = TopView()
        for key in Keystroke.all(in: keys) {
            let goesOn = view.press(key)
            #expect(goesOn)
        }
        return view.lines(report, size: size).map(\.text)
    }

    @Test func `a node's connections leave out those of its gateways`() {
        var (statistics, gateways) = (sampleStatistics("n1"), StatisticsReport.Gateways())
        gateways.connections = 700
        statistics.gateways = gateways
        var report = self.report(nodes: 2)
        report.overview.nodes = [OverviewReport.Node(name: "n1", statistics: statistics)]
        let cells = TopList(.nodes, of: report, order: .name, filter: "").rows[0].cells
        #expect(cells.contains("212"), "\(cells)")
    }

    @Test func `with a hundred nodes, 80 by 24 has some of everything, and trouble first`() {
        let lines = screen(report(nodes: 100))
        #expect(lines[0] == "ok: all well" && lines[7].hasPrefix("n100        down (12 s old)"), "\(lines)")
        for part in [
            "evictions/s", "/100  STATE", "62 %", "session:8f", "PREFIX", "shop", "stalled", "q quit",
        ] {
            #expect(lines.contains { $0.contains(part) }, "\(part)")
        }
    }

    @Test(arguments: [(1, 1), (20, 4), (60, 15), (80, 24), (140, 50)])
    func `every page fills its terminal and no more`(_ columns: Int, _ rows: Int) {
        for page in 1...7 {
            let lines = screen(report(nodes: 30), after: "\(page)", size: .init(columns: columns, rows: rows))
            #expect(lines.count == rows)
            #expect(lines.allSatisfy { PlainText.width($0) <= columns && !$0.contains("\u{1b}") })
        }
    }

    @Test func `keys sort, filter and scroll`() {
        func names(_ keys: String) -> [Substring] {
            screen(report(nodes: 30), after: keys).compactMap { $0.prefixMatch(of: /n\d+/)?.output }
        }
        #expect(names("2").prefix(3) == ["n30", "n1", "n2"])
        #expect(names("\ts").prefix(3) == ["n30", "n29", "n28"])
        #expect(names("2/N3q\u{7f}\r") == ["n30", "n3"])
        #expect(names("2/n3\r\u{1b}") == names("2"))
        #expect(names("2\u{1b}[B\u{1b}[15~").first == "n1")
        #expect(names("2" + String(repeating: "\u{1b}[B", count: 50)) == (10...29).map { "n\($0)" })
    }

    @Test func `cache-aside is shown only while it is on, summed over the nodes`() {
        var report = report(nodes: 3)
        #expect(!screen(report, after: "8").contains { $0.contains("CACHE-ASIDE") || $0.contains("1-8") })
        var status = report.overview.status
        status.cacheAside = .init(prefixes: ["\u{1b}[2J", "page:"], waitMilliseconds: 250, windowMilliseconds: 10_000)
        var part = CacheAsideReport(prefix: "page:")
        (part.staleSets, part.queriesSaved, part.waitTimeouts) = (1, 600, 3)
        let parts = [part, part, CacheAsideReport(prefix: "removed:")]
        report.overview = OverviewReport(unixMilliseconds: 0, status: status, nodes: [], cacheAside: parts)
        var view = TopView()
        #expect(view.lines(report, size: .usual).contains { $0.text.contains("QUERIES SAVED") })
        _ = view.press(.character("8"))
        let lines = view.lines(report, size: .usual).map(\.text).drop { !$0.contains("CACHE-ASIDE") }
        #expect(lines.dropFirst().first?.split(separator: " ") == ["2", "1,200", "6", "page:"], "\(lines)")
        #expect(!lines.contains { $0.contains("\u{1b}") || $0.contains("removed") })
    }

    @Test func `observed prefixes are shown with their sums, refill times and flags`() {
        var report = report(nodes: 3)
        var part = ObservationReport(prefix: "page:")
        (part.staleSets, part.duplicateQueries, part.unrefilledMisses, part.droppedMisses) = (1, 2, 2, 1)
        (part.refillCounts, part.increments) = ([45, 5, 0], 10)
        report.overview.observations = [
            ObservationReport(prefix: "page:", sum: [part, part], bounds: [25_000, 50_000])
        ]
        var view = TopView()
        #expect(view.lines(report, size: .usual).contains { $0.text.contains("1-8") })
        _ = view.press(.character("8"))
        let lines = view.lines(report, size: .usual).map(\.text).drop { !$0.contains("OBSERVED") }
        let cells = lines.dropFirst().first?.split(separator: " ").joined(separator: " ")
        #expect(cells == "page: counters 100 2 4 6 50ms 25ms", "\(lines)")
    }

    @Test func `transfers stand below their task`() {
        #expect(screen(report(nodes: 4), after: "3")[4] == "transfer  9.0M/s  n3 → n1")
    }

    @Test func `who may not see keys is told so`() {
        var report = report(nodes: 3)
        report.traffic = .failure(CommandError(.refused, "this needs a token"))
        #expect(screen(report).filter { $0.contains("token") } == ["no hot keys: this needs a token"])
    }

    @Test func `a gap in the hour is not zero, and a part is not the whole`() {
        func sample(_ seconds: UInt64, _ reads: Double, members: Int = 1) -> HistoryReport.Sample {
            var rates = Rates()
            rates.reads = reads
            return .init(unixSeconds: seconds, rates: rates, members: members)
        }
        let samples = [
            sample(0, 900), sample(300, 0), sample(1500, 70, members: 2), sample(2100, 30), sample(3600, 70),
        ]
        #expect(HourChart.all[0].bars(samples, until: 3600, cells: 6) == "▁·⣿▄·█")
    }
}
