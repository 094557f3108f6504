import CacheStore

/// How much a node's store can hold of the slices that it serves. Bytes are without compression, and include the index.
struct StoreCapacity {
    /// An item's header, padding and index slot.
    static let itemOverheadBytes = 32
    /// Fewer items say too little about the mean size.
    private static let itemsMin = 256
    /// What live items take of a full disk tier.
    private static let diskShare = 0.7

    var bytes = 0.0
    /// How many items of the present mean size that is; nil while there are too few.
    var items: Double?
    var isHalfFull = false
    var servedSlices = 0
    var reservations = ReservationMap()
}

extension StoreCapacity {
    /// - Parameter storedSlices: those that the node serves or replicates.
    init(_ store: StoreStatistics, limitBytes: Int, diskBytes: Int, servedSlices: Int, storedSlices: Int) {
        let used = Double(store.bytes + store.compression.savedBytes + store.indexBytes + store.diskBytes)
        // The cleaner evicts rather than compact segments that are three quarters live.
        var free = Double(max(0, limitBytes - store.memoryUsedBytes) + max(0, store.deadBytes - store.bytes / 3))
        if store.diskItems > 0, store.diskEvictions == 0 {
            free += max(0, Self.diskShare * Double(diskBytes) - Double(store.diskBytes))
        }
        let bytes = (used + free) * Double(servedSlices) / Double(max(1, storedSlices))
        self.init(
            bytes: bytes,
            items: store.items < Self.itemsMin ? nil : bytes / used * Double(store.items),
            isHalfFull: used > free,
            servedSlices: servedSlices
        )
    }
}
