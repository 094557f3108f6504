import CacheStore

extension Prefetch {
    /// Prefetches a collection's first elements, assuming that it is a pointer to a header which they follow. Getting
    /// their address normally would read the header and stall, and so would retaining a copy. With another layout, the
    /// prefetch would be useless but harmless.
    @inline(__always)
    static func read(storageOf list: UnsafePointer<some Collection>) {
        guard let storage = UnsafeRawPointer(list).load(as: UnsafeRawPointer?.self) else { return }
        read(storage)
        read(storage + 64)
        read(storage + 128)
    }

    /// Prefetches all cache lines of a value.
    @inline(__always)
    static func read<Value: ~Copyable>(whole value: UnsafeMutablePointer<Value>) {
        let start = UnsafeRawPointer(value)
        for offset in stride(from: 0, to: MemoryLayout<Value>.size, by: 64) { read(start + offset) }
        read(start + (MemoryLayout<Value>.size - 1))
    }
}
