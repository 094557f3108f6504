public import CPrefetch

/// Asks for cache lines before they are needed.
public enum Prefetch {
    @inlinable @inline(__always)
    public static func read(_ address: UnsafeRawPointer) { cprefetch_read(address) }
}
