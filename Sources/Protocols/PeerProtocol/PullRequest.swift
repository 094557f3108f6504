package import ClusterCore
package import SliceTable

/// How much a primary has of a slice.
package struct SliceSize: Hashable, Sendable {
    package var items: UInt32
    package var bytes: UInt64

    package init(items: UInt32, bytes: UInt64) {
        self.items = items
        self.bytes = bytes
    }
}

/// A replica's request for the next part of a slice. The primary keeps no state between two of them.
///
/// Parts are ranges of *cursors*: the bits of a key's hash below those that select the slice.
package struct PullRequest: Hashable, Sendable {
    /// What a replica that has all writes says about its items in the range.
    package enum Comparison: Hashable, Sendable {
        case digest(UInt64)
        case inventory
    }

    /// The cursor behind the last key.
    package static var end: UInt64 { 1 << Slice.placeBits }

    /// The reply ends with the item that reaches this size. 0 accepts the offer, and asks for nothing yet.
    package var bytesMax: UInt32
    /// The replica's watermark before the offer, if it asks for the keys that have changed since.
    package var base: StreamWatermark?
    package var cursors: Range<UInt64>
    /// Without `base`: what the replica has in that range, in the order of the hashes.
    package var inventory: [InventoryEntry]
    /// Nil in a resync. It excludes `base`.
    package var comparison: Comparison?

    package init(
        bytesMax: UInt32,
        base: StreamWatermark? = nil,
        cursors: Range<UInt64> = 0..<Self.end,
        inventory: [InventoryEntry] = [],
        comparison: Comparison? = nil
    ) {
        self.bytesMax = bytesMax
        self.base = base
        self.cursors = cursors
        self.inventory = inventory
        self.comparison = comparison
    }

    package static func cursor(of hash: UInt64) -> UInt64 { hash & (end - 1) }

    func appendFields(to buffer: inout ByteBuffer) {
        buffer.appendInteger(bytesMax)
        buffer.appendInteger(cursors.lowerBound)
        buffer.appendInteger(cursors.upperBound)
        switch comparison {
        case nil:
            buffer.append(base == nil ? 0 : 1)
            if let base { buffer.append(base) }
        case .digest(let digest):
            buffer.append(2)
            buffer.appendInteger(digest)
        case .inventory: buffer.append(3)
        }
    }

    init(fields: inout ByteReader, inventory: [InventoryEntry]) throws(MalformedBytes) {
        bytesMax = try fields.integer()
        let (first, end) = (try fields.integer(UInt64.self), try fields.integer(UInt64.self))
        guard first <= end, end <= Self.end else { throw MalformedBytes() }
        cursors = first..<end
        switch try fields.integer(UInt8.self) {
        case 0: break
        case 1: base = try fields.watermark()
        case 2: comparison = .digest(try fields.integer())
        case 3: comparison = .inventory
        default: throw MalformedBytes()
        }
        self.inventory = inventory
    }
}

/// The payload of a `part` entry: what makes a range of the replica's keys equal to the primary's.
package struct ResyncPart {
    package enum Method: UInt8, Sendable {
        case inventory = 0
        case changedKeys = 1
        /// The primary does not know all writes since the replica's watermark, or the digests differ. The part is empty.
        case unavailable = 2
    }

    package var method: Method
    /// Whether the primary's clients wait longer than usual.
    package var isCongested: Bool
    /// The part covers the requested range up to this cursor.
    package var next: UInt64
    /// `WireItem`s, to be stored after the removals.
    package var items: UnsafeRawBufferPointer
    /// Hashes of 8 bytes.
    package var removals: UnsafeRawBufferPointer

    /// Appends a part. `write` appends the items, and returns the hashes to remove and the next cursor.
    package static func append(
        _ method: Method,
        isCongested: Bool,
        to buffer: inout ByteBuffer,
        _ write: (inout ByteBuffer) -> (removals: [UInt64], next: UInt64)
    ) {
        buffer.append(method.rawValue)
        buffer.append(isCongested ? 1 : 0)
        let lengthAt = buffer.count
        buffer.appendInteger(UInt32(0))
        let (removals, next) = write(&buffer)
        buffer.replaceInteger(at: lengthAt, with: UInt32(buffer.count - lengthAt - 4))
        buffer.appendInteger(next)
        for hash in removals { buffer.appendInteger(hash) }
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        guard let method = Method(rawValue: try reader.integer()) else { throw MalformedBytes() }
        self.method = method
        isCongested = try reader.integer(UInt8.self) != 0
        items = try reader.bytes(Int(try reader.integer(UInt32.self)))
        next = try reader.integer()
        removals = try reader.rest()
        guard next <= PullRequest.end, removals.count % 8 == 0 else { throw MalformedBytes() }
    }
}
