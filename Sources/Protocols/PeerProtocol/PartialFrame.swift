package import ClusterCore

/// A frame of which only the beginning has arrived. It takes the frame's size in memory, and none between frames.
package struct PartialFrame: ~Copyable {
    /// A longer frame gets its memory as it arrives, so that a false length reserves little.
    private static let reservedBytesMax = 16 << 20
    /// Room that is kept for the next frame.
    private static let keptBytes = 4096

    /// Up to `missingBytes` may be appended directly.
    package var buffer = ByteBuffer(capacity: 0)
    /// The size of the frame, or of a header while that is incomplete.
    private var wantedBytes = Frame.headerBytes

    package init() {}

    package var missingBytes: Int { wantedBytes - buffer.count }

    /// Appends what belongs to this frame, and returns how many bytes that was.
    package mutating func fill(from bytes: UnsafeRawBufferPointer) throws(MalformedBytes) -> Int {
        var taken = 0
        while missingBytes > 0, taken < bytes.count {
            let part = UnsafeRawBufferPointer(rebasing: bytes[taken...].prefix(missingBytes))
            buffer.append(part)
            taken += part.count
            guard buffer.count == Frame.headerBytes else { continue }
            wantedBytes = try Frame.header(of: buffer.bytes).frameBytes
            _ = buffer.reserve(min(missingBytes, Self.reservedBytesMax))
        }
        return taken
    }

    package mutating func removeAll() {
        buffer.removeAll(shrinkingTo: Self.keptBytes)
        wantedBytes = Frame.headerBytes
    }
}
