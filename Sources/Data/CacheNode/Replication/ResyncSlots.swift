/// Limits the number of resyncs that a shard sends at a time.
struct ResyncSlots: ~Copyable {
    private var counts: SliceColumn<UInt8>
    private var total = 0
    var totalMax: Int

    init(slices: Int, totalMax: Int) {
        counts = SliceColumn(repeating: 0, count: slices)
        self.totalMax = totalMax
    }

    /// Whether the resync of a new replica may start. In-sync replicas do not wait for a slot, but they occupy one.
    var hasRoom: Bool { total < totalMax }

    func isResyncing(_ local: Int) -> Bool { counts[local] > 0 }

    /// Sets the number of a slice's resyncs. Returns whether it has changed.
    mutating func update(_ local: Int, count: Int) -> Bool {
        let difference = count - Int(counts[local])
        total += difference
        counts[local] = UInt8(clamping: count)
        return difference != 0
    }
}
