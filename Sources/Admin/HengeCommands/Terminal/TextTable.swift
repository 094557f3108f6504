/// A table as terminals show it: columns as wide as they must be, two spaces between them.
struct TextTable {
    /// How a table that is too wide is made to fit.
    enum Fit {
        /// The names in a column are shortened, and up to so many of the last columns are left out.
        case names(column: Int, spare: Int = 0)
        /// The last column has sentences, which are wrapped.
        case sentences
    }

    private static let gap = 2
    /// Names are cut below `wanted` only when no column can be dropped, and never below `least`.
    private static let nameColumns = (wanted: 16, least: 8)
    /// With fewer columns left, a sentence goes below its row.
    private static let sentenceColumnsMin = 24

    private var rows: [(cells: [String], tint: Line.Tint?)]
    private let fit: Fit

    init(_ head: [String], fit: Fit = .names(column: 0)) {
        rows = [(head.map(PlainText.safe), .bold)]
        self.fit = fit
    }

    mutating func add(_ row: [String], _ tint: Line.Tint? = nil) {
        let count = rows[0].cells.count
        precondition(row.count == count, "a row of \(row.count) cells in a table of \(count)")
        rows.append((row.map(PlainText.safe), tint))
    }

    /// The table without a width limit.
    func rendered() -> String { lines(columns: .max).rendered() }

    /// For programs: tab-separated. Cells contain no tabs.
    func tabSeparated() -> String { rows.map { $0.cells.joined(separator: "\t") + "\n" }.joined() }

    /// The header and the rows; no line is wider than `columns`, or ends in a space.
    func lines(columns: Int) -> [Line] { linesByRow(columns: columns).flatMap { $0 } }

    /// The same without the header, for rows that follow others.
    func body(columns: Int) -> [Line] { linesByRow(columns: columns).dropFirst().flatMap { $0 } }

    private func linesByRow(columns: Int) -> [[Line]] {
        let widths = rows[0].cells.indices.map { column in rows.map { PlainText.width($0.cells[column]) }.max() ?? 0 }
        switch fit {
        case .names(let column, let spare):
            let widths = Self.narrowed(widths, names: column, spare: spare, to: columns)
            return rows.map { [Line(Self.joined($0.cells, widths), $0.tint).cut(to: columns)] }
        case .sentences:
            let indent = Self.total(widths.dropLast()) + Self.gap
            let isBeside = columns - indent >= min(Self.sentenceColumnsMin, widths[widths.count - 1])
            return rows.map { cells, tint in
                let (start, sentence) = (Self.joined(cells, widths.dropLast()), cells[cells.count - 1])
                let alone = [Line(start, tint).cut(to: columns)]
                if sentence.isEmpty { return alone }
                guard isBeside else { return alone + Line.sentence(sentence, label: "  ", tint, columns: columns) }
                return Line.sentence(sentence, label: PlainText.padded(start, to: indent), tint, columns: columns)
            }
        }
    }

    private static func narrowed(_ whole: [Int], names: Int, spare: Int, to columns: Int) -> [Int] {
        var widths = whole
        widths[names] = min(whole[names], nameColumns.wanted)
        for _ in 0..<spare where total(widths) > columns { widths.removeLast() }
        let room = columns - (total(widths) - widths[names])
        widths[names] = min(whole[names], max(nameColumns.least, room))
        return widths
    }

    private static func total(_ widths: [Int]) -> Int { widths.reduce(0, +) + gap * (widths.count - 1) }

    private static func joined(_ cells: [String], _ widths: [Int]) -> String {
        var line = zip(cells, widths).map { PlainText.padded(PlainText.shortened($0, to: $1), to: $1 + gap) }.joined()
        while line.last == " " { line.removeLast() }
        return line
    }
}
