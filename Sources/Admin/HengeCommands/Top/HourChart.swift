import AdminServer

/// A metric's current value, and a sparkline of its last hour.
struct HourChart: Sendable {
    static let all = [
        HourChart(title: "requests/s", value: { $0.reads + $0.writes }, text: CompactText.rate),
        HourChart(title: "hits", value: { $0.hitRatio }, text: CompactText.percent),
        HourChart(title: "p99", value: { $0.p99.map { Double($0) } }, text: CompactText.latency),
        HourChart(title: "evictions/s", value: { $0.evictions }, text: CompactText.rate),
    ]

    private static let seconds: UInt64 = 3600
    private static let wholeBars = Array("▁▂▃▄▅▆▇█")
    private static let partialBars = Array("⣀⣤⣶⣿")
    /// The widths of the fields beside the bars.
    private static let (titleColumns, valueColumns, peakColumns) = (12, 7, 15)

    let title: String
    let value: @Sendable (Rates) -> Double?
    let text: @Sendable (Double?) -> String

    func line(_ overview: OverviewReport, _ samples: [HistoryReport.Sample], columns: Int) -> Line {
        let now =
            PlainText.padded(title, to: Self.titleColumns)
            + PlainText.padded(text(overview.total.flatMap(value)), to: Self.valueColumns)
        let room = columns - Self.titleColumns - Self.valueColumns - Self.peakColumns
        // With more cells than samples, some would look like gaps.
        let cells = min(max(1, room), Int(Self.seconds / HistoryReport.intervalSeconds))
        let chart = bars(samples, until: overview.unixMilliseconds / 1000, cells: cells)
        let peak = (samples.map(\.rates) + [overview.total]).compactMap { $0.flatMap(value) }.max()
        return Line("\(now)\(chart) 1 h max \(text(peak))")
    }

    /// Each bar is the mean over its interval, on a scale from 0 to the maximum.
    func bars(_ samples: [HistoryReport.Sample], until end: UInt64, cells: Int) -> String {
        let byAge = Dictionary(grouping: samples) { sample in
            Int(min(end - min(end, sample.unixSeconds), Self.seconds) * UInt64(cells) / Self.seconds)
        }
        let groups = (0..<cells).reversed().map { byAge[$0] ?? [] }
        let means = groups.map { group -> Double? in
            let values = group.compactMap { value($0.rates) }
            let mean = values.reduce(0, +) / Double(values.count)
            return mean.isFinite ? mean : nil
        }
        let top = means.compactMap { $0 }.max() ?? 0
        let characters = zip(groups, means).map { group, mean -> Character in
            guard let mean else { return "·" }
            let bars = group.allSatisfy { $0.told >= $0.members } ? Self.wholeBars : Self.partialBars
            return bars[mean > 0 ? Int((mean / top * Double(bars.count - 1)).rounded()) : 0]
        }
        return String(characters)
    }
}
