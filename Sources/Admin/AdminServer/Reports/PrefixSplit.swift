/// Divides the prefixes that take much of the memory, such as an application's namespace, by what follows them in the keys.
struct PrefixSplit {
    /// A prefix is divided if it has this share of all bytes.
    private static let dominantShare = 0.25
    /// A subprefix gets a row if it has this share of its parent's bytes.
    private static let shownShare = 0.01

    let subprefixes: [MemoryReport.Row]
    let totalBytes: Double

    /// Rows without overlap that add up to `row`. The one with its name has what is left.
    func rows(of row: MemoryReport.Row) -> [MemoryReport.Row] {
        guard row.bytes > 0, row.bytes >= Self.dominantShare * totalBytes else { return [row] }
        // The names come from other nodes. Only longer ones end the recursion.
        let parts = subprefixes.filter {
            $0.parent == row.name && $0.tenant == row.tenant && $0.bytes >= Self.shownShare * row.bytes
                && $0.name.utf8.count > row.name.utf8.count
        }
        var rest = row
        for field in [\MemoryReport.Row.items, \.bytes, \.unreadItems, \.unreadBytes, \.reads, \.hits] {
            rest[keyPath: field] = max(0, parts.reduce(row[keyPath: field]) { $0 - $1[keyPath: field] })
        }
        (rest.reads, rest.hits) = (rest.reads.shortened, min(rest.reads, rest.hits).shortened)
        // Each row is rounded, so even nothing may leave a little.
        let isLeft =
            rest.items > Double(parts.count) || rest.bytes > Self.shownShare * row.bytes
            || rest.reads > Self.shownShare * row.reads
        return parts.flatMap(rows) + (isLeft ? [rest] : [])
    }
}
