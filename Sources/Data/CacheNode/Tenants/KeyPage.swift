package import ClusterCore
import PeerProtocol

/// A part of a tenant's keys in the whole cluster, for an operator.
package struct KeyPage: Sendable {
    package struct Item: Sendable {
        package var key: [UInt8]
        package var valueBytes: UInt32
        /// Unix seconds; 0 is never.
        package var expiry: UInt32
    }

    /// Where a listing continues. It is valid at every node.
    package struct Cursor: Sendable {
        var position = ListingCursor()

        package init() {}

        package init(_ bytes: [UInt8]) throws(MalformedBytes) {
            position = try ByteReader.read(bytes) { reader throws(MalformedBytes) in try ListingCursor(&reader) }
        }

        package var bytes: [UInt8] {
            var buffer = ByteBuffer()
            position.append(to: &buffer)
            return buffer.array()
        }
    }

    package var items: [Item] = []
    /// Nil at the end.
    package var next: Cursor?

    init(_ part: ListingPart) throws(MalformedBytes) {
        var reader = ByteReader(part.items)
        while reader.remaining > 0 {
            let item = try ListedItem(&reader)
            items.append(Item(key: Array(item.key), valueBytes: item.valueBytes, expiry: item.expiry))
        }
        if !part.cursor.isAtEnd { next = Cursor() }
        next?.position = part.cursor
    }
}
