import ClusterCore

// How a shard's memory is divided among the reservations.
extension ItemTable {
    /// The reservation that an item's key has now.
    @inline(__always)
    func reservation(of head: Record) -> Int { ledger.map.isEmpty || head.isStub ? 0 : ledger.map.number(of: head.key) }

    /// The reservation of the segment in which a record lies.
    @inline(__always)
    func reservation(at location: UInt64) -> Int {
        ledger.map.isEmpty ? 0 : segments.rows[Int(segments.segment(of: location))].reservation
    }

    /// Counts a record that has just been written (1), or is about to go (-1).
    @inline(__always)
    mutating func countInReservation(_ location: UInt64, sign: Int) {
        let number = reservation(at: location)
        if number != 0 { ledger.count(segments.record(location), in: number, sign: sign) }
    }

    private var totalContent: ReservationLedger.Content {
        .init(items: itemCount - stubs.count, bytes: itemBytes + compressor.statistics.savedBytes)
    }

    func content(of reservation: Int) -> ReservationLedger.Content {
        ledger.content(of: reservation, total: totalContent)
    }

    /// The bytes that count against a reservation's share; nil if it has no segment.
    ///
    /// The unused ends of open segments do not count, because a store of its own would have smaller segments. Its part of the
    /// index does, or a flood of tiny items would shrink every share.
    func chargedBytes(of reservation: Int) -> Int? {
        let pools = segments.pools(of: reservation)
        guard pools.small.count + pools.main.count > 0 else { return nil }
        let indexBytes = Double(index.byteCount) * Double(content(of: reservation).items) / Double(max(1, itemCount))
        return (pools.small.count + pools.main.count) * layout.segmentBytes
            - open.unusedBytes(of: reservation, segments) + Int(indexBytes)
    }

    /// The reservation from which the next eviction takes.
    var fullestReservation: Int { ledger.map.isEmpty ? 0 : ledger.map.fullest { chargedBytes(of: $0) } ?? 0 }

    /// The fullest reservation and those that are nearly as full. They take turns in evicting.
    var evictingReservations: [Int] {
        func fullness(_ number: Int) -> Int { (chargedBytes(of: number) ?? 0) / ledger.map.permille(of: number) }
        let most = fullness(fullestReservation)
        return (0..<ledger.map.count).filter { fullness($0) >= most - most / 8 }
    }

    func use(of reservation: Int, now: Now) -> ReservationUse {
        ledger.use(of: reservation, bytes: chargedBytes(of: reservation) ?? 0, total: totalContent, now: now)
    }

    /// Changes the list. The segments of a reservation that has ended join those of the other keys.
    mutating func adopt(_ map: ReservationMap) {
        open.divide(by: map, &segments)
        segments.renumberReservations(ledger.map.numbers(in: map).map { $0 ?? 0 })
        ledger = ReservationLedger(map, continuing: ledger)
    }
}
