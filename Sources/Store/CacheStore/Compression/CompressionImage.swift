import ClusterCore

/// What the next process needs to read a shard's compressed records.
struct CompressionImage: Sendable {
    /// See `ValueDictionary`.
    struct Entry {
        var tenant: UInt32
        var capacity: Int
        var references = 0
        var isRetired = false
        var oldestVersion = UInt64.max
        var samples: [UInt8] = []
    }

    var itemCount: Int
    var savedBytes: Int
    /// The dictionaries, by id.
    var dictionaries: [Int: Entry]

    /// Fills `target` with a block's plain bytes.
    func decompress(_ block: CompressedBlock, into target: UnsafeMutableRawBufferPointer) throws(MalformedBytes) {
        guard block.bytes.count > CompressedBlock.headerBytes, block.plainBytes == target.count,
            let start = target.baseAddress,
            let samples = block.dictionaryID == 0 ? [] : dictionaries[block.dictionaryID]?.samples,
            samples.withUnsafeBytes({ block.decompress(to: start, samples: $0) })
        else { throw MalformedBytes() }
    }
}

extension CompressionImage {
    init(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        self.init(itemCount: try reader.integer(), savedBytes: try reader.integer(), dictionaries: [:])
        while reader.remaining > 0 {
            let id = Int(try reader.integer(UInt8.self))
            let entry = Entry(
                tenant: try reader.integer(),
                capacity: try reader.integer(),
                references: try reader.integer(),
                isRetired: try reader.integer(UInt8.self) != 0,
                oldestVersion: try reader.integer(),
                samples: Array(try reader.block())
            )
            guard Compressor.ids.contains(id), entry.samples.count <= entry.capacity,
                entry.capacity <= ValueDictionary.bytesMax
            else { throw MalformedBytes() }
            dictionaries[id] = entry
        }
    }

    func append(to buffer: inout ByteBuffer) {
        for number in [itemCount, savedBytes] { buffer.appendInteger(number) }
        for (id, entry) in dictionaries.sorted(by: { $0.key < $1.key }) {
            buffer.append(UInt8(id))
            buffer.appendInteger(entry.tenant)
            for number in [entry.capacity, entry.references] { buffer.appendInteger(number) }
            buffer.append(entry.isRetired ? 1 : 0 as UInt8)
            buffer.appendInteger(entry.oldestVersion)
            buffer.appendBlock { $0.append(entry.samples) }
        }
    }
}
