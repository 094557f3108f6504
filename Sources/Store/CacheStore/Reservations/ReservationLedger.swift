import ClusterCore

/// What each reservation of a shard holds and has evicted.
///
/// An item counts where its record lies. That is not its key's reservation if the list has changed since the item was written.
struct ReservationLedger: Sendable {
    /// Items in memory, and their bytes without compression.
    struct Content: Hashable {
        var items = 0
        var bytes = 0
    }

    private struct Row {
        /// Not maintained for number 0, so that a shard without reservations counts nothing twice.
        var content = Content()
        var evictions: UInt64 = 0
        /// A moving average of the evicted items' ages.
        var ageMilliseconds = 0.0
        /// Unix milliseconds; nil before the first eviction.
        var lastEviction: UInt64?

        func isEvicting(_ now: Now) -> Bool {
            lastEviction.map { now.unixMilliseconds < $0 + ReservationUse.recentMilliseconds } ?? false
        }
    }

    /// The weight of one eviction in the average.
    private static let ageWeight = 1.0 / 32

    let map: ReservationMap
    private var rows: [Row]

    init(_ map: ReservationMap = ReservationMap()) {
        (self.map, rows) = (map, Array(repeating: Row(), count: map.count))
    }

    /// Continues under another map. The items of a reservation that has ended count as other keys.
    init(_ map: ReservationMap, continuing old: ReservationLedger) {
        self.init(map)
        for (number, before) in map.numbers(in: old.map).enumerated() where !map.isEmpty {
            if let before { rows[number] = old.rows[before] }
        }
    }

    /// - Parameter total: that of the whole shard.
    func content(of number: Int, total: Content) -> Content {
        guard number == 0 else { return rows[number].content }
        return rows.reduce(total) { Content(items: $0.items - $1.content.items, bytes: $0.bytes - $1.content.bytes) }
    }

    /// Counts a record that enters or leaves a segment of a reservation other than 0.
    @inline(never)
    mutating func count(_ record: Record, in number: Int, sign: Int) {
        guard record.kind == .item else { return }
        rows[number].content.items += sign
        // Unlike `plainByteCount`, this stays exactly the same when the record is compressed in place.
        rows[number].content.bytes += sign * Record.round(record.bodyStart - record.raw + record.valueBytes)
    }

    @inline(never)
    mutating func countEviction(of record: Record, in number: Int, now: Now) {
        let weight = rows[number].isEvicting(now) ? Self.ageWeight : 1
        rows[number].ageMilliseconds += weight * (Double(record.ageMilliseconds(now)) - rows[number].ageMilliseconds)
        rows[number].lastEviction = now.unixMilliseconds
        rows[number].evictions &+= 1
    }

    func use(of number: Int, bytes: Int, total: Content, now: Now) -> ReservationUse {
        var use = ReservationUse()
        (use.bytes, use.items, use.evictions) = (bytes, content(of: number, total: total).items, rows[number].evictions)
        if rows[number].isEvicting(now) { (use.evictingShards, use.ageSum) = (1, UInt64(rows[number].ageMilliseconds)) }
        return use
    }

    // MARK: Images

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.init(try ReservationMap(&reader))
        for number in 1..<map.count {
            rows[number].content = Content(items: try reader.integer(), bytes: try reader.integer())
        }
    }

    /// The evictions are left out.
    func append(to buffer: inout ByteBuffer) {
        map.append(to: &buffer)
        for row in rows.dropFirst() {
            for number in [row.content.items, row.content.bytes] { buffer.appendInteger(number) }
        }
    }
}
