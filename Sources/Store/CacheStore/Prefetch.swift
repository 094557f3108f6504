public import CPrefetch

/// Loads cache lines before they are needed.
public enum Prefetch {
    @inlinable @inline(__always)
    public static func read(_ address: UnsafeRawPointer) { cprefetch_read(address) }
}
