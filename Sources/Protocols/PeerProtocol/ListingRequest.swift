package import ClusterCore

/// Asks a primary for the next keys of some slices: the value of a `list` request.
///
/// The response's value is a series of `ListedItem`. Its `flags` count the slices that are complete, from the first on, and
/// its `number` is the position in the next one.
package struct ListingRequest: Hashable, Sendable {
    package static let slicesMax = 1024
    package static let partBytesMax = 16 * 1024
    /// The `bytesMax` of a gateway that only asks whether its clients may watch.
    package static let trialBytes = 1
    /// The encoding without any slice.
    package static let headBytes = 16

    /// 0 for the items without a tenant.
    package var tenant: UInt32
    /// The response ends with the item that reaches this size; at most `partBytesMax`.
    package var bytesMax: Int
    /// Where to start in the first slice. It derives from the keys' hashes, so it is valid at every node.
    package var position: UInt64
    package var slices: [Int]

    package init(tenant: UInt32, bytesMax: Int, position: UInt64, slices: [Int]) {
        self.tenant = tenant
        self.bytesMax = bytesMax
        self.position = position
        self.slices = slices
    }

    package init(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        tenant = try reader.integer()
        bytesMax = min(Int(try reader.integer(UInt32.self)), Self.partBytesMax)
        position = try reader.integer()
        guard reader.remaining <= 2 * Self.slicesMax else { throw MalformedBytes() }
        slices = []
        while reader.remaining > 0 { slices.append(try reader.slice()) }
    }

    package func append(to buffer: inout ByteBuffer) {
        buffer.appendInteger(tenant)
        buffer.appendInteger(UInt32(bytesMax))
        buffer.appendInteger(position)
        for slice in slices { buffer.appendInteger(UInt16(slice)) }
    }
}

/// What a key listing shows of an item. The key points into the bytes that it was read from.
package struct ListedItem {
    /// Without a tenant's prefix.
    package var key: UnsafeRawBufferPointer
    package var valueBytes: UInt32 = 0
    package var flags: UInt32 = 0
    /// Unix seconds; 0 is never.
    package var expiry: UInt32 = 0
    /// Unix seconds.
    package var lastAccess: UInt32 = 0
    package var unique: UInt64 = 0
    package var isFetched = false
    /// The client sent the key in base64.
    package var isEncoded = false

    package init(key: UnsafeRawBufferPointer) { self.key = key }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        key = try reader.bytes(Int(try reader.integer(UInt8.self)))
        (valueBytes, flags) = (try reader.integer(), try reader.integer())
        (expiry, lastAccess, unique) = (try reader.integer(), try reader.integer(), try reader.integer())
        let bits: UInt8 = try reader.integer()
        (isFetched, isEncoded) = (bits & 1 != 0, bits & 2 != 0)
    }

    package func append(to buffer: inout ByteBuffer) {
        buffer.append(UInt8(key.count))
        buffer.append(key)
        buffer.appendInteger(valueBytes)
        buffer.appendInteger(flags)
        buffer.appendInteger(expiry)
        buffer.appendInteger(lastAccess)
        buffer.appendInteger(unique)
        buffer.append((isFetched ? 1 : 0) | (isEncoded ? 2 : 0))
    }
}
