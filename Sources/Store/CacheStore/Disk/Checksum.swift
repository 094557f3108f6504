import CXXHash

/// XXH64, for data on disk. `KeyHash` is unsuitable, because certain inputs cancel all earlier bytes.
enum Checksum {
    static func of(_ bytes: UnsafeRawBufferPointer, seed: UInt64 = 0) -> UInt64 {
        cxxhash64(bytes.baseAddress, bytes.count, seed)
    }
}
