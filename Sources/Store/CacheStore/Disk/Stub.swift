import ClusterCore

/// What stays in memory of an item on disk. It is a `Record` of the kind `item`, with the version and expiry in the same places.
///
///     bits 0–19 length of the disk record │ 20–21 kind │ 22–28 offset, high bits │ 29 altered │ 30 set │ 31 has a tenant
///
///      0 word    4 offset, low bits    8 version    16 expiry    20 hash    28 [tenant] [CAS unique, meta flags]
///
/// Length and offset count `DiskRecord.unitBytes`. A replica applies a `touch` without reading the disk: the stub is then
/// *altered*, and its CAS unique and meta flags override the disk record's.
///
/// The stub of a *lost* item has no record. Its length is 0, and its offset says how long the record was.
struct Stub {
    struct Alteration {
        var unique: UInt64
        var metaFlags: MetaFlags
    }

    struct Fields {
        var hash: UInt64
        var version: UInt64
        var expiry: UInt32
        var tenant: UInt32
        /// The disk record's bytes in the file.
        var range: Range<Int>
        var alteration: Alteration?

        var byteCount: Int { Stub.byteCount(hasTenant: tenant != 0, isAltered: alteration != nil) }
        var isLost: Bool { range.isEmpty }
        var recordBytes: Int { isLost ? range.lowerBound : range.count }

        mutating func loseRecord() { range = recordBytes..<recordBytes }
    }

    static let bit: UInt32 = 1 << 30
    static let recordBytesMax = Int(lengthMask) * DiskRecord.unitBytes
    static let bytesMax = byteCount(hasTenant: true, isAltered: true)
    private static let alteredBit: UInt32 = 1 << 29
    private static let tenantBit: UInt32 = 1 << 31
    private static let lengthMask: UInt32 = 0xf_ffff
    private static let fixedBytes = 28

    private let record: Record

    @inline(__always)
    init(_ record: Record) { self.record = record }

    private static func byteCount(hasTenant: Bool, isAltered: Bool) -> Int {
        fixedBytes &+ (hasTenant ? 4 : 0) &+ (isAltered ? 12 : 0)
    }

    private var hasTenant: Bool { record.word & Self.tenantBit != 0 }

    var byteCount: Int { Self.byteCount(hasTenant: hasTenant, isAltered: record.word & Self.alteredBit != 0) }

    @inline(__always)
    var hash: UInt64 { record.raw.loadUnaligned(fromByteOffset: 20, as: UInt64.self) }

    var tenant: UInt32 { hasTenant ? record.raw.load(fromByteOffset: Self.fixedBytes, as: UInt32.self) : 0 }

    var isLost: Bool { record.word & Self.lengthMask == 0 }

    var range: Range<Int> {
        let units = Int(record.word &>> 22 & 0x7f) &<< 32 | Int(record.raw.load(fromByteOffset: 4, as: UInt32.self))
        return (units &* DiskRecord.unitBytes)..<((units &+ Int(record.word & Self.lengthMask)) &* DiskRecord.unitBytes)
    }

    var alteration: Alteration? {
        guard record.word & Self.alteredBit != 0 else { return nil }
        let start = record.raw + (byteCount - 12)
        let metaFlags = Record.metaFlags(start.load(fromByteOffset: 8, as: UInt32.self))
        return Alteration(unique: start.loadUnaligned(as: UInt64.self), metaFlags: metaFlags)
    }

    var fields: Fields {
        Fields(
            hash: hash,
            version: record.version,
            expiry: record.expiry,
            tenant: tenant,
            range: range,
            alteration: alteration
        )
    }

    func write(_ fields: Fields) {
        let units = fields.range.lowerBound / DiskRecord.unitBytes
        var word = UInt32(fields.range.count / DiskRecord.unitBytes) | Record.Kind.item.rawValue << 20 | Self.bit
        word |= UInt32(units >> 32) << 22
        if fields.tenant != 0 {
            word |= Self.tenantBit
            record.raw.storeBytes(of: fields.tenant, toByteOffset: Self.fixedBytes, as: UInt32.self)
        }
        if let alteration = fields.alteration {
            word |= Self.alteredBit
            let start = record.raw + (fields.byteCount - 12)
            start.storeBytes(of: alteration.unique, as: UInt64.self)
            start.storeBytes(of: Record.bits(alteration.metaFlags), toByteOffset: 8, as: UInt32.self)
        }
        (record.word, record.expiry) = (word, fields.expiry)
        record.setVersion(fields.version, isUniqueDerived: false)
        record.raw.storeBytes(of: UInt32(truncatingIfNeeded: units), toByteOffset: 4, as: UInt32.self)
        record.raw.storeBytes(of: fields.hash, toByteOffset: 20, as: UInt64.self)
    }
}

extension Stub.Fields {
    init(_ item: ItemView, range: Range<Int>) {
        let tenant = StoredKey.tenant(of: item.key)
        self.init(hash: item.hash, version: item.version, expiry: item.expiry, tenant: tenant, range: range)
    }
}
