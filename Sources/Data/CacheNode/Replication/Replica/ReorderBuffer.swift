/// The entries that the replicas in a shard hold back because an earlier entry of the stream is missing, or because
/// the disk is behind.
///
/// The primary's workers send on different connections, so the entries of one stream can overtake each other.
struct ReorderBuffer {
    /// The entries of one stream.
    struct Queue {
        /// Their bodies by sequence number. No result depends on the order of iteration.
        fileprivate var entries: [UInt64: [UInt8]] = [:]

        var count: Int { entries.count }

        func isAfter(_ sequence: UInt64) -> Bool { entries.keys.allSatisfy { $0 > sequence } }
    }

    /// The number of entries in all streams.
    private(set) var count = 0
    private var bytes = 0
    private let countMax: Int
    private let bytesMax: Int

    init(countMax: Int, bytesMax: Int) {
        self.countMax = countMax
        self.bytesMax = bytesMax
    }

    /// Keeps an entry of `source`, unless it is a duplicate. Returns false if there is no room for it.
    mutating func hold(_ sequence: UInt64, body: UnsafeRawBufferPointer, in source: inout InStream) -> Bool {
        precondition(sequence > source.applied, "entry \(sequence) is held after entry \(source.applied) was applied")
        if source.early.entries[sequence] != nil { return true }
        guard count < countMax, bytes < bytesMax else { return false }
        count += 1
        bytes += body.count
        source.early.entries[sequence] = Array(body)
        return true
    }

    /// Removes the entry that follows the last applied one, if it has arrived and `source` is still that stream.
    mutating func takeNext(of stream: UInt64, from source: inout InStream) -> [UInt8]? {
        let next = source.applied + 1
        guard source.id == stream, source.early.count > 0, let body = source.early.entries.removeValue(forKey: next)
        else { return nil }
        count -= 1
        bytes -= body.count
        return body
    }

    /// Replaces the stream that a slice follows, and discards the entries of the old one.
    mutating func replace(_ source: inout InStream?, with new: InStream?) {
        count -= source?.early.entries.count ?? 0
        for entry in source?.early.entries ?? [:] { bytes -= entry.value.count }
        source = new
    }
}
