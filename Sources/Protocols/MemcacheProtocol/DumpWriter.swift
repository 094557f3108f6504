package import ClusterCore

/// Writes the lines of the dumps: `stats cachedump`, `stats detail dump`, `lru_crawler metadump` and `mgdump`.
package enum DumpWriter {
    /// The item metadata in a metadump line.
    package struct ItemFacts {
        /// Unix seconds; nil is never.
        package var expiry: UInt32?
        /// Unix seconds.
        package var lastAccess: UInt32
        package var unique: UInt64
        /// Read since it was stored.
        package var fetched: Bool
        package var classID: UInt32
        /// With the store's own overhead, in bytes.
        package var itemBytes: Int
        package var flags: UInt32

        package init(
            expiry: UInt32?,
            lastAccess: UInt32,
            unique: UInt64,
            fetched: Bool,
            classID: UInt32,
            itemBytes: Int,
            flags: UInt32
        ) {
            self.expiry = expiry
            self.lastAccess = lastAccess
            self.unique = unique
            self.fetched = fetched
            self.classID = classID
            self.itemBytes = itemBytes
            self.flags = flags
        }
    }

    /// `ITEM key [bytes b; expiry s]` with the value's size and a date, 0 for never.
    package static func cacheDumpItem(
        key: UnsafeRawBufferPointer,
        valueLength: Int,
        expiry: UInt32?,
        to buffer: inout ByteBuffer
    ) {
        buffer.append("ITEM ")
        buffer.append(key)
        buffer.append(" [")
        buffer.appendDecimal(UInt64(valueLength))
        buffer.append(" b; ")
        buffer.appendDecimal(UInt64(expiry ?? 0))
        buffer.append(" s]\r\n")
    }

    /// `PREFIX name get n hit n set n del n`.
    package static func prefix(
        _ name: UnsafeRawBufferPointer,
        gets: UInt64,
        hits: UInt64,
        sets: UInt64,
        deletes: UInt64,
        to buffer: inout ByteBuffer
    ) {
        buffer.append("PREFIX ")
        buffer.append(name)
        buffer.append(" get ")
        buffer.appendDecimal(gets)
        buffer.append(" hit ")
        buffer.appendDecimal(hits)
        buffer.append(" set ")
        buffer.appendDecimal(sets)
        buffer.append(" del ")
        buffer.appendDecimal(deletes)
        buffer.append("\r\n")
    }

    /// A line of metadump. It ends in a space and a bare newline, as memcached's does.
    package static func metadumpItem(
        key: UnsafeRawBufferPointer,
        _ facts: ItemFacts,
        to buffer: inout ByteBuffer
    ) {
        buffer.append("key=")
        percentEncoded(key, to: &buffer)
        buffer.append(" exp=")
        if let expiry = facts.expiry {
            buffer.appendDecimal(UInt64(expiry))
        } else {
            buffer.append("-1")
        }
        buffer.append(" la=")
        buffer.appendDecimal(UInt64(facts.lastAccess))
        buffer.append(" cas=")
        buffer.appendDecimal(facts.unique)
        buffer.append(" fetch=")
        buffer.append(facts.fetched ? "yes" : "no")
        buffer.append(" cls=")
        buffer.appendDecimal(UInt64(facts.classID))
        buffer.append(" size=")
        buffer.appendDecimal(UInt64(facts.itemBytes))
        buffer.append(" flags=")
        buffer.appendDecimal(UInt64(facts.flags))
        buffer.append(" \n")
    }

    /// A line of mgdump: `mg key`, or `mg base64 b` where the key came encoded or would break the line.
    ///
    /// memcached prints keys with blanks raw, and the reader takes the rest for flags.
    package static func keyDumpItem(
        key: UnsafeRawBufferPointer,
        isEncoded: Bool = false,
        to buffer: inout ByteBuffer
    ) {
        buffer.append("mg ")
        if isEncoded || Base64Key.breaksLine(key) {
            Base64Key.encode(key, to: &buffer)
            buffer.append(" b\r\n")
        } else {
            buffer.append(key)
            buffer.append("\r\n")
        }
    }

    /// Letters, digits and `-._~` stay; upper-case hexadecimal.
    package static func percentEncoded(_ bytes: UnsafeRawBufferPointer, to buffer: inout ByteBuffer) {
        for byte in bytes {
            switch byte {
            case UInt8(ascii: "A")...UInt8(ascii: "Z"), UInt8(ascii: "a")...UInt8(ascii: "z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "."), UInt8(ascii: "_"),
                UInt8(ascii: "~"):
                buffer.append(byte)
            default:
                buffer.append(UInt8(ascii: "%"))
                buffer.append(hexadecimal(byte >> 4))
                buffer.append(hexadecimal(byte & 15))
            }
        }
    }

    private static func hexadecimal(_ digit: UInt8) -> UInt8 {
        digit < 10 ? UInt8(ascii: "0") + digit : UInt8(ascii: "A") + digit - 10
    }
}
