import CLZ4

/// The compressed form of a value, or of one chunk of it.
///
///     0 plain length (24 bits), dictionary id (8; 0 is none)    4 an LZ4 block
struct CompressedBlock {
    static let headerBytes = 4

    let bytes: UnsafeRawBufferPointer

    init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    /// Compresses into `target`. Nil if the result does not fit.
    ///
    /// - Parameter stream: LZ4's state with the dictionary loaded. It is used up.
    init?(
        compressing plain: UnsafeRawBufferPointer,
        dictionaryID: Int,
        stream: UnsafeMutableRawPointer,
        into target: UnsafeMutableRawBufferPointer
    ) {
        guard target.count > Self.headerBytes, let start = target.baseAddress else { return nil }
        let room = Int32(target.count - Self.headerBytes)
        let count = clz4_compress(stream, plain.baseAddress, Int32(plain.count), start + Self.headerBytes, room)
        guard count > 0 else { return nil }
        start.storeBytes(of: UInt32(plain.count | dictionaryID << 24), as: UInt32.self)
        bytes = UnsafeRawBufferPointer(start: start, count: Self.headerBytes + Int(count))
    }

    var plainBytes: Int { Int(bytes.loadUnaligned(as: UInt32.self) & 0xff_ffff) }

    var dictionaryID: Int { Int(bytes.loadUnaligned(as: UInt32.self) &>> 24) }

    /// Writes `plainBytes` to `target`. False if the block is damaged; a wrong dictionary goes unnoticed.
    func decompress(to target: UnsafeMutableRawPointer, samples: UnsafeRawBufferPointer) -> Bool {
        let count = LZ4_decompress_safe_usingDict(
            bytes.baseAddress?.advanced(by: Self.headerBytes).assumingMemoryBound(to: CChar.self),
            target.assumingMemoryBound(to: CChar.self),
            Int32(bytes.count - Self.headerBytes),
            Int32(plainBytes),
            samples.baseAddress?.assumingMemoryBound(to: CChar.self),
            Int32(samples.count)
        )
        return Int(count) == plainBytes
    }

    /// The same with the `bytes` of a `ValueDictionary`, or with none. The caller holds the shard's lock.
    ///
    /// LZ4 takes 40% less time if its output directly follows the samples, so small values go there first.
    func decompress(to target: UnsafeMutableRawPointer, dictionary: UnsafeRawBufferPointer) -> Bool {
        guard plainBytes <= ValueDictionary.outputBytes, let start = dictionary.baseAddress else {
            return decompress(to: target, samples: dictionary)
        }
        let output = UnsafeMutableRawPointer(mutating: start + dictionary.count)
        guard decompress(to: output, samples: dictionary) else { return false }
        target.copyMemory(from: output, byteCount: plainBytes)
        return true
    }
}
