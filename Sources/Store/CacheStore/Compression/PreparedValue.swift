import CLZ4
import ClusterCore

/// The blocks of a large value, compressed without the shard's lock; see `LargeWrite` and `CleanerAssistance`.
///
/// It only saves the `Compressor` the work, and leaves all decisions to that. It knows the value by its address, so a shard must not
/// keep it beyond the write.
public final class PreparedValue {
    /// It may be replaced by equal bytes at another address.
    var value: UnsafeRawBufferPointer
    /// The length of a chunk. A value that is stored in one record is shorter.
    private let partBytes: Int
    /// The reference keeps the samples alive, and they never change.
    private let dictionary: ValueDictionary?
    private let dictionaryID: Int
    /// LZ4's state with the samples loaded.
    private let loaded = UnsafeMutableRawPointer.allocate(byteCount: ValueDictionary.streamBytes, alignment: 64)
    private var blocks = ByteBuffer(capacity: 0)
    /// Where each part's block is. The range is empty if the part has grown too much.
    private var ranges: [Range<Int>] = []

    /// The caller holds the shard's lock.
    init(_ value: UnsafeRawBufferPointer, partBytes: Int, dictionary: ValueDictionary?, dictionaryID: Int) {
        self.value = value
        self.partBytes = partBytes
        self.dictionary = dictionary
        self.dictionaryID = dictionaryID
        if let dictionary { dictionary.copyStream(to: loaded) } else { clz4_load_dictionary(loaded, nil, 0) }
    }

    deinit { loaded.deallocate() }

    /// Needs no lock.
    func compress() {
        let stream = UnsafeMutableRawPointer.allocate(byteCount: ValueDictionary.streamBytes, alignment: 64)
        defer { stream.deallocate() }
        blocks = ByteBuffer(capacity: value.count + Compressor.growthBytesMax)
        for start in stride(from: 0, to: value.count, by: partBytes) {
            let part = UnsafeRawBufferPointer(rebasing: value[start..<min(start + partBytes, value.count)])
            let room = part.count + Compressor.growthBytesMax
            let target = UnsafeMutableRawBufferPointer(start: blocks.reserve(room).baseAddress, count: room)
            stream.copyMemory(from: loaded, byteCount: ValueDictionary.streamBytes)
            let block = CompressedBlock(compressing: part, dictionaryID: dictionaryID, stream: stream, into: target)
            let offset = blocks.count
            blocks.commit(block?.bytes.count ?? 0)
            ranges.append(offset..<blocks.count)
        }
    }

    /// The number of the part that `plain` is. Nil if it is none, or if the blocks name a dictionary that is no longer the tenant's.
    func number(of plain: UnsafeRawBufferPointer, dictionary current: ValueDictionary?) -> Int? {
        let offset = Int(bitPattern: plain.baseAddress) - Int(bitPattern: value.baseAddress)
        guard offset >= 0, offset < value.count, offset.isMultiple(of: partBytes),
            plain.count == min(partBytes, value.count - offset), dictionaryID == 0 || dictionary === current
        else { return nil }
        return offset / partBytes
    }

    /// Nil if the part's block does not fit.
    func block(_ number: Int, bytesMax: Int) -> CompressedBlock? {
        let range = ranges[number]
        guard !range.isEmpty, range.count <= bytesMax else { return nil }
        return CompressedBlock(UnsafeRawBufferPointer(rebasing: blocks.bytes[range]))
    }
}
