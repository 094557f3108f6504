import AdminServer
import ClusterCore

/// `henge key` as text.
enum KeyText {
    /// The key's place, a line for each owner, and why it has no item.
    static func lines(_ report: KeyReport, now: UInt64, columns: Int) -> [Line] {
        let copies = report.owners.map(\.name).filter { $0 != report.holder }
        let facts: [String?] = [
            "key \(report.key)", report.tenant.map { "tenant \($0)" }, "slice \(Readable.count(report.slice))",
            "epoch \(report.epoch)", "primary \(report.holder ?? "none")",
            "replicas " + (copies.isEmpty ? "none" : copies.joined(separator: ", ")),
        ]
        let about = ["VERSION", "BYTES", "EXPIRES", "WRITTEN", "FLAGS"]
        var table = TextTable(["NODE", "IN SYNC"] + about, fit: .names(column: 0, spare: 2))
        for owner in report.owners {
            let nothing = [owner.silent ? "no reply" : "no item"] + about.dropFirst().map { _ in "-" }
            table.add(
                [owner.name, owner.inSync ? "yes" : "no"] + (owner.item.map { cells($0, now: now) } ?? nothing),
                owner.inSync && !owner.silent ? nil : .yellow
            )
        }
        return Line.facts(facts.compactMap { $0 }, columns: columns) + table.lines(columns: columns)
            + reason(report, now: now, columns: columns)
    }

    private static func reason(_ report: KeyReport, now: UInt64, columns: Int) -> [Line] {
        guard let reason = report.reason else { return [] }
        let time = report.removedUnixMilliseconds.map {
            " at \(CompactText.timestamp($0).dropLast(5))Z, \(CompactText.ago($0, now: now))"
        }
        let others = report.otherTenants.joined(separator: ", ")
        let entries: [(label: String, text: String?)] = [
            ("reason", "\(reason)\(time ?? ""). \(report.explanation ?? "")"),
            ("hint", others.isEmpty ? nil : "Other tenants have a key of this name: \(others)."),
        ]
        return [Line("")] + Line.list(entries, columns: columns)
    }

    private static func cells(_ item: KeyReport.Item, now: UInt64) -> [String] {
        let written = CompactText.ago(item.unixMilliseconds, now: now)
        if item.deleted { return ["\(item.version)", "deleted", "-", written, "-"] }
        let expiry = item.secondsLeft.map { "in " + CompactText.span(seconds: $0) } ?? "never"
        if item.onDisk == true {
            return ["\(item.version)", "~\(Readable.count(item.bytes)) on disk", expiry, written, "-"]
        }
        return ["\(item.version)", Readable.count(item.bytes), expiry, written, "\(item.flags)"]
    }
}
