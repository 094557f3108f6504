public import ClusterCore

/// Reads the arena that another process has left, in its memory or in a file.
public protocol ArenaReader {
    /// Fills `bytes` from an offset in the arena. Throws if they cannot be read.
    func read(at offset: Int, into bytes: UnsafeMutableRawBufferPointer) throws(MalformedBytes)
    /// This part will not be read again, so its memory can be freed.
    func discard(_ range: Range<Int>)
}
