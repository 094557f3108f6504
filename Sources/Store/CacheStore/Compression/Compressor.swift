import CLZ4

/// When a shard compresses values. It reads compressed ones in every mode.
public enum CompressionMode: Hashable, Sendable, CaseIterable {
    case off
    /// Compresses while memory is short, and only values that shrink.
    case whenFull
    /// For tests: every value when it is written, even if it grows a little.
    case always
}

/// Compresses a shard's values with LZ4, and owns their dictionaries.
///
/// LZ4 does not detect a wrong dictionary. So each counts the records that name it, and keeps its id until none does.
struct Compressor: ~Copyable {
    static let ids = 1...64
    /// Shorter values gain too little.
    private static let valueBytesMin = 64
    /// A value must shrink by one part in this many.
    private static let gainShare = 8
    /// The bytes by which a value may grow in the mode `always`.
    static let growthBytesMax = 32
    /// One dictionary takes `1 / dictionaryShare` of a shard's memory, and all together take `1 / memoryShare`.
    private static let dictionaryShare = 256
    private static let memoryShare = 32
    private static let dictionaryBytesMin = 4096
    private static let dictionariesMin = 4
    /// A flush goes slice by slice, and would retire a new dictionary each time. So the versions of the next 250 ms are
    /// not sampled.
    private static let flushVersions: UInt64 = 250 << 16

    var mode = CompressionMode.off
    var hot: HotValues
    var unread: UnreadValues
    var queue = RecompressionQueue()
    /// Set only during a `LargeWrite` or a `CleanerAssistance`.
    var prepared: [PreparedValue] = []
    /// The dictionaries' bytes by id, for readers.
    let table = UnsafeMutablePointer<UnsafeRawBufferPointer>.allocate(capacity: Self.ids.upperBound + 1)
    private(set) var statistics = CompressionStatistics()
    /// The dictionaries, indexed by id.
    private var dictionaries = [ValueDictionary?](repeating: nil, count: Self.ids.upperBound + 1)
    /// The id of each tenant's dictionary that is not retired.
    private var current: [UInt32: Int] = [:]
    /// For the values of all tenants without a dictionary.
    private var backoff = CompressionBackoff()
    private let dictionaryBytes: Int
    private let plainBytesMax: Int
    /// LZ4's state, and then the last block. Allocated at its first use.
    private var scratch: UnsafeMutableRawPointer?
    /// The versions of the last flush of all tenants, and of a single one.
    private var flushVersion: UInt64 = 0
    private var tenantFlush: (tenant: UInt32, version: UInt64) = (0, 0)

    init(shardBytes: Int, plainBytesMax: Int, image: CompressionImage? = nil) {
        self.plainBytesMax = plainBytesMax
        hot = HotValues(shardBytes: shardBytes)
        unread = UnreadValues(shardBytes: shardBytes)
        dictionaryBytes = min(max(Self.dictionaryBytesMin, shardBytes / Self.dictionaryShare), ValueDictionary.bytesMax)
        let affordable = shardBytes / Self.memoryShare / (dictionaryBytes + ValueDictionary.overheadBytes)
        statistics.dictionariesMax = min(max(Self.dictionariesMin, affordable), Self.ids.count)
        table.initialize(repeating: UnsafeRawBufferPointer(start: nil, count: 0), count: dictionaries.count)
        guard let image else { return }
        hot.start()
        (statistics.items, statistics.savedBytes) = (image.itemCount, image.savedBytes)
        for id in Self.ids { if let entry = image.dictionaries[id] { add(entry, id: id) } }
    }

    deinit {
        table.deallocate()
        scratch?.deallocate()
    }

    /// Nil if nothing is compressed.
    var image: CompressionImage? {
        guard statistics.items > 0 else { return nil }
        var image = CompressionImage(itemCount: statistics.items, savedBytes: statistics.savedBytes, dictionaries: [:])
        for id in Self.ids { image.dictionaries[id] = dictionaries[id]?.image }
        return image
    }

    // MARK: Compressing

    /// Nil if the bytes are to stay plain. The block is valid until the next change here, which must be its `count` if it
    /// is stored.
    ///
    /// - Parameters:
    ///   - version: the item's; 0 keeps the value out of the dictionary.
    ///   - bytesMax: the room that the caller has.
    mutating func compress(
        _ plain: UnsafeRawBufferPointer,
        tenant: UInt32,
        version: UInt64,
        bytesMax: Int
    ) -> CompressedBlock? {
        precondition(plain.count <= plainBytesMax, "\(plain.count) bytes to compress, above \(plainBytesMax)")
        let isForced = mode == .always
        guard plain.count >= (isForced ? 1 : Self.valueBytesMin) else { return nil }
        guard isForced || !Self.looksRandom(plain) else { return leavePlain(\.skipped) }
        let flushed = max(flushVersion, tenantFlush.tenant == tenant ? tenantFlush.version : 0)
        let maySample = version > (flushed == 0 ? 0 : flushed &+ Self.flushVersions)
        let id = dictionaryID(of: tenant, mayAdd: maySample)
        let dictionary = dictionaries[id]
        if !isForced, dictionary?.skips(plainBytes: plain.count) ?? backoff.skips(plainBytes: plain.count) {
            return leavePlain(dictionary == nil ? \.withoutDictionary : \.skipped)
        }
        let room = min(bytesMax, isForced ? plainBytesMax : plain.count - plain.count / Self.gainShare)
        let block = makeBlock(plain, dictionaryID: id, bytesMax: room)
        dictionary?.noteAttempt(plainBytes: plain.count, savedBytes: plain.count - (block?.bytes.count ?? plain.count))
        if dictionary == nil { backoff.noteAttempt(plainBytes: plain.count, hasShrunk: block != nil) }
        if maySample { dictionary?.offer(plain, version: version) }
        guard let block else { return leavePlain(dictionary == nil ? \.withoutDictionary : \.notSmaller) }
        statistics.compressed += 1
        return block
    }

    /// Nil if it does not fit.
    private mutating func makeBlock(
        _ plain: UnsafeRawBufferPointer,
        dictionaryID id: Int,
        bytesMax: Int
    ) -> CompressedBlock? {
        let dictionary = dictionaries[id]
        for value in prepared {
            if let number = value.number(of: plain, dictionary: dictionary) {
                return value.block(number, bytesMax: bytesMax)
            }
        }
        let streamBytes = ValueDictionary.streamBytes
        let stream = scratch ?? .allocate(byteCount: streamBytes + plainBytesMax, alignment: 64)
        scratch = stream
        if let dictionary { dictionary.copyStream(to: stream) } else { clz4_load_dictionary(stream, nil, 0) }
        let target = UnsafeMutableRawBufferPointer(start: stream + streamBytes, count: bytesMax)
        return CompressedBlock(compressing: plain, dictionaryID: id, stream: stream, into: target)
    }

    /// What compressing a value without the lock needs. Nil if `compress` would probably not try it.
    func prepare(_ value: UnsafeRawBufferPointer, tenant: UInt32, partBytes: Int) -> PreparedValue? {
        let id = current[tenant] ?? 0
        guard isPromising(value, partBytes: min(partBytes, value.count), dictionaryID: id) else { return nil }
        return PreparedValue(value, partBytes: partBytes, dictionary: dictionaries[id], dictionaryID: id)
    }

    /// What a sample of a longer record would save; 0 if the record would probably stay plain. It counts as no attempt.
    mutating func savedBytes(ofSample sample: UnsafeRawBufferPointer, of recordBytes: Int, tenant: UInt32) -> Int {
        let id = current[tenant] ?? 0
        guard isPromising(sample, partBytes: recordBytes, dictionaryID: id) else { return 0 }
        let block = makeBlock(sample, dictionaryID: id, bytesMax: sample.count - sample.count / Self.gainShare)
        return sample.count - (block?.bytes.count ?? sample.count)
    }

    private func isPromising(_ bytes: UnsafeRawBufferPointer, partBytes: Int, dictionaryID id: Int) -> Bool {
        let isFailing = (dictionaries[id]?.backoff ?? backoff).isActive(plainBytes: partBytes)
        return mode == .always || !(isFailing || Self.looksRandom(bytes))
    }

    @inline(__always)
    private mutating func leavePlain(_ reason: WritableKeyPath<CompressionStatistics, UInt64>) -> CompressedBlock? {
        statistics[keyPath: reason] += 1
        return nil
    }

    /// Recognizes what a client has compressed or encrypted. Of 128 random bytes about 101 differ, and of text 60 at most.
    private static func looksRandom(_ bytes: UnsafeRawBufferPointer) -> Bool {
        let count = min(bytes.count, 128)
        let step = bytes.count / count
        var seen = SIMD4<UInt64>.zero
        for index in 0..<count {
            let byte = bytes[index &* step]
            seen[Int(byte &>> 6)] |= 1 &<< UInt64(byte)
        }
        return Int(seen.nonzeroBitCount.wrappedSum()) * 10 > count * 7
    }

    // MARK: Records

    /// Counts a record with `isCompressed` that was stored (1) or is being removed (-1).
    @inline(never)
    mutating func count(_ record: Record, sign: Int) {
        if record.kind == .item { statistics.items += sign }
        if record.isChunked { return }
        let block = CompressedBlock(record.payload)
        statistics.savedBytes += sign * (block.plainBytes - block.bytes.count)
        if block.dictionaryID == 0 { return }
        guard let dictionary = dictionaries[block.dictionaryID], dictionary.references + sign >= 0 else {
            preconditionFailure("a record names dictionary \(block.dictionaryID), which does not count it")
        }
        dictionary.references += sign
        freeIfUnused(block.dictionaryID)
    }

    mutating func countExpansion() { statistics.expansions += 1 }

    mutating func countRecompression(savedBytes: Int) {
        statistics.recompressions += 1
        statistics.savedBytes += savedBytes
    }

    // MARK: Dictionaries

    /// Nil for the id 0.
    func dictionary(_ id: Int) -> ValueDictionary? { dictionaries[id] }

    /// Retires the dictionaries that may have samples of the items up to a version.
    mutating func noteFlush(upTo version: UInt64) {
        guard version > flushVersion else { return }
        flushVersion = version
        for id in Self.ids where (dictionaries[id]?.oldestVersion ?? .max) <= version { retire(id) }
    }

    mutating func noteFlush(of tenant: UInt32, version: UInt64) {
        tenantFlush = (tenant, version)
        if let id = current[tenant] { retire(id) }
    }

    /// Frees the dictionaries that no record names, if compression is off or other tenants may be waiting for one.
    mutating func freeIdleDictionaries() {
        guard statistics.dictionaries >= (mode == .off ? 1 : statistics.dictionariesMax) else { return }
        for id in Self.ids where dictionaries[id]?.references == 0 { retire(id) }
    }

    /// 0 if the tenant cannot have one now.
    private mutating func dictionaryID(of tenant: UInt32, mayAdd: Bool) -> Int {
        if let id = current[tenant] {
            // Renewals leave half of the limit to other tenants and to flushes.
            guard mayAdd, dictionaries[id]?.isOutdated == true, statistics.dictionaries < statistics.dictionariesMax / 2
            else { return id }
            retire(id)
        }
        guard mayAdd, statistics.dictionaries < statistics.dictionariesMax,
            let id = dictionaries[Self.ids].firstIndex(where: { $0 == nil })
        else { return 0 }
        add(CompressionImage.Entry(tenant: tenant, capacity: dictionaryBytes), id: id)
        return id
    }

    private mutating func add(_ entry: CompressionImage.Entry, id: Int) {
        let dictionary = ValueDictionary(entry)
        (dictionaries[id], table[id]) = (dictionary, dictionary.bytes)
        if !entry.isRetired { current[entry.tenant] = id }
        statistics.dictionaries += 1
        statistics.dictionaryBytes += entry.capacity + ValueDictionary.overheadBytes
    }

    private mutating func retire(_ id: Int) {
        guard let dictionary = dictionaries[id], !dictionary.isRetired else { return }
        (dictionary.isRetired, current[dictionary.tenant]) = (true, nil)
        freeIfUnused(id)
    }

    private mutating func freeIfUnused(_ id: Int) {
        guard let dictionary = dictionaries[id], dictionary.isRetired, dictionary.references == 0 else { return }
        statistics.dictionaries -= 1
        statistics.dictionaryBytes -= dictionary.bytes.count + ValueDictionary.overheadBytes
        (dictionaries[id], table[id]) = (nil, UnsafeRawBufferPointer(start: nil, count: 0))
    }
}
