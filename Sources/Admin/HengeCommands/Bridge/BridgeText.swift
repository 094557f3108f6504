import AdminServer
import ClusterCore

/// The reports of bridges, for people.
enum BridgeText {
    static func lines(_ reports: [BridgeReport], columns: Int) -> [Line] {
        var table = TextTable(["BRIDGE", "PHASE", "CLIENTS", "DIRECT", "MOVES/S", "HITS FROM SOURCE", "ITEMS LEFT"])
        for report in reports {
            let direct: String = report.directClients.map { Readable.count($0.count) } ?? "unknown"
            let share: String = report.sourceHitShare.map { Readable.tenths($0 * 100) + "%" } ?? "-"
            let left: String = report.itemsLeft.map(Readable.count) ?? "-"
            let moves = Readable.tenths(report.movesPerSecond)
            table.add([report.name, report.phase, Readable.count(report.clients), direct, moves, share, left])
        }
        var lines = table.lines(columns: columns) + [Line("")]
        for report in reports {
            var warnings = report.problems + (report.warnings ?? [])
            if let conflicts = report.conflicts, conflicts > 0 {
                warnings.append(
                    "moves have found another value at the target, which stayed, \(Readable.count(conflicts)) so far; "
                        + "check that each key is read with its own application's hashing"
                )
            }
            for problem in warnings {
                lines += Line.sentence("\(report.name): \(problem)", label: "warning: ", .yellow, columns: columns)
            }
        }
        return lines + advice(reports, columns: columns)
    }

    /// Bridges with the same next step share a sentence.
    static func advice(_ reports: [BridgeReport], columns: Int) -> [Line] {
        var seen: Set<String> = []
        return reports.map(\.next).filter { seen.insert($0).inserted }.flatMap { next in
            let names = reports.filter { $0.next == next }.map(\.name).joined(separator: ", ")
            return Line.sentence("\(names): \(next)", label: "next: ", columns: columns)
        }
    }
}
