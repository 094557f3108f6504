package import ClusterCore

/// The payload of a `joined` entry: an append or a prepend without the bytes that it has kept.
///
///     previous version u64, previous value length u32, side u8 (0 append, 1 prepend), `WireItem`
package struct WireJoin {
    package var previousVersion: UInt64
    package var previousBytes: Int
    package var isPrepend: Bool
    /// The resulting item, with only the added bytes as its value.
    package var item: WireItem

    package init(previousVersion: UInt64, previousBytes: Int, isPrepend: Bool, item: WireItem) {
        (self.previousVersion, self.previousBytes) = (previousVersion, previousBytes)
        (self.isPrepend, self.item) = (isPrepend, item)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        previousVersion = try reader.version()
        previousBytes = Int(try reader.integer(UInt32.self))
        let side = try reader.integer(UInt8.self)
        isPrepend = side == 1
        item = try WireItem(&reader)
        guard side <= 1, !item.isTombstone else { throw MalformedBytes() }
    }

    package func append(to buffer: inout ByteBuffer) {
        buffer.appendInteger(previousVersion)
        buffer.appendInteger(UInt32(truncatingIfNeeded: previousBytes))
        buffer.append(isPrepend ? 1 : 0 as UInt8)
        item.append(to: &buffer)
    }
}
