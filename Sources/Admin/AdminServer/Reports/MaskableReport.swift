import ClusterCore

/// A report with the names of keys or prefixes.
protocol MaskableReport: Codable {
    /// What a caller gets who may not read values.
    func masked(by mask: SessionMask) -> Self
}

extension TrafficReport: MaskableReport {
    /// Rows that then have the same name are added up.
    func masked(by mask: SessionMask) -> TrafficReport {
        var report = self
        for index in hotKeys.indices { report.hotKeys[index].name = mask.masked(hotKeys[index].name) }
        for index in prefixes.indices { report.prefixes[index].name = mask.masked(prefixes[index].name) }
        return TrafficReport(sum: [report], hotKeysMax: hotKeys.count)
    }
}

extension MemoryReport: MaskableReport {
    /// Rows that then have the same name are added up.
    func masked(by mask: SessionMask) -> MemoryReport {
        func masked(_ rows: [Row]) -> [Row] {
            Self.merge(
                rows.map { row in
                    var row = row
                    (row.name, row.parent) = (mask.masked(row.name), row.parent.map(mask.masked))
                    return row
                }
            )
        }
        var report = self
        report.prefixes = masked(prefixes)
        (report.splitPrefixes, report.subprefixes) = (splitPrefixes.map(masked), subprefixes.map(masked))
        return report
    }
}
