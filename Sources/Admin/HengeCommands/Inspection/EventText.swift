import AdminServer
import ClusterCore

/// `henge events` as text.
enum EventText {
    /// An event or a change.
    struct Entry {
        var unixMilliseconds: UInt64
        /// Type, member and detail.
        var cells: [String]
        var report: any Encodable
    }

    /// Room for the usual types.
    private static let typeColumns = 12

    /// Events and changes together, the newest last.
    static func entries(_ list: EventList) -> [Entry] {
        let events = list.events.map { event in
            var detail = event.detail ?? ""
            if let times = event.times, times > 1, let last = event.lastUnixMilliseconds {
                detail += ", \(Readable.count(times)) times until \(CompactText.timestamp(last))"
            }
            let cells = [event.type, event.member ?? event.node ?? "-", detail]
            return Entry(unixMilliseconds: event.unixMilliseconds, cells: cells, report: event)
        }
        let changes = list.changes.map { change in
            let times = change.times <= 1 ? "" : ", \(Readable.count(change.times)) times"
            let detail = "\(change.what) by \(change.who) from \(change.from)\(times): \(change.result)"
            let cells = ["admin", change.node ?? "-", detail]
            return Entry(unixMilliseconds: change.unixMilliseconds, cells: cells, report: change)
        }
        return (events + changes).sorted { $0.unixMilliseconds < $1.unixMilliseconds }
    }

    /// A headline with the count of dropped events, and a row for each that is kept.
    static func lines(_ list: EventList, columns: Int) -> [Line] {
        let head = [
            "node \(list.node)", "events \(Readable.count(list.events.count))",
            "dropped " + (list.$dropped.map { Readable.count(Int(clamping: $0)) } ?? "-"),
        ]
        return Line.facts(head, columns: columns) + table(entries(list), typeColumns: 0).lines(columns: columns)
    }

    /// A part of a table whose later rows are not known yet.
    static func growingTable(_ entries: [Entry]) -> TextTable { table(entries, typeColumns: typeColumns) }

    static func table(_ entries: [Entry], typeColumns: Int) -> TextTable {
        let time = PlainText.padded("TIME", to: CompactText.timestamp(0).count)
        var table = TextTable([time, PlainText.padded("TYPE", to: typeColumns), "MEMBER", "DETAIL"], fit: .sentences)
        for entry in entries { table.add([CompactText.timestamp(entry.unixMilliseconds)] + entry.cells) }
        return table
    }
}
