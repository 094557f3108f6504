import ClusterCore
import Glibc

/// An item on disk, as its stub described it at one moment: what is needed to read and verify its record.
public struct DiskItem: Hashable, Sendable {
    public let hash: UInt64
    public let version: UInt64
    /// The record's bytes in the file.
    public let range: Range<Int>
    /// Whether the record had not been written yet; see `DiskLog.copyBuffered`.
    public let isBuffered: Bool
    /// Whether the record's CAS unique and meta flags were outdated, and only the stub had the present ones.
    let isAltered: Bool
    /// Nil only without the rule `checksRecordPositions`.
    let position: UInt64?
}

/// The bytes that were read for a `DiskItem`. It borrows them.
///
///     0 checksum    8 position    16 CAS unique    24 flags    28 value length    32 last access (24 bits), key length (8)
///     36 meta flags, fetched, inherited    37 key, value, zeros up to a multiple of `unitBytes`
///
/// The checksum is seeded with the key's hash. The position is the record's offset plus a number that is drawn whenever its
/// region is opened, so a lost or misplaced write cannot make an older record pass. Version and expiry are the stub's.
public struct DiskRecord {
    static let unitBytes = 32
    static let headerBytes = 37
    private static let fetchedBit: UInt8 = 0x80
    private static let inheritedBit: UInt8 = 0x40

    public let item: DiskItem
    private let start: UnsafeRawPointer

    /// Nil if the bytes are not that item's record.
    public init?(_ item: DiskItem, verifying bytes: UnsafeRawBufferPointer) {
        guard bytes.count == item.range.count, let start = bytes.baseAddress,
            item.position.map({ $0 == start.loadUnaligned(fromByteOffset: 8, as: UInt64.self) }) ?? true,
            Checksum.of(.init(rebasing: bytes[8...]), seed: item.hash) == start.loadUnaligned(as: UInt64.self)
        else { return nil }
        (self.item, self.start) = (item, start)
    }

    static func byteCount(of item: ItemView) -> Int {
        (headerBytes + item.key.count + item.value.count + unitBytes - 1) / unitBytes * unitBytes
    }

    /// Fills `bytes`, which has `byteCount(of: item)`.
    static func write(_ item: ItemView, position: UInt64, to bytes: UnsafeMutableRawBufferPointer) {
        guard let start = bytes.baseAddress else { return }
        memset(start + bytes.count - unitBytes, 0, unitBytes)
        start.storeBytes(of: position, toByteOffset: 8, as: UInt64.self)
        start.storeBytes(of: item.unique, toByteOffset: 16, as: UInt64.self)
        start.storeBytes(of: item.flags, toByteOffset: 24, as: UInt32.self)
        start.storeBytes(of: UInt32(item.value.count), toByteOffset: 28, as: UInt32.self)
        start.storeBytes(of: item.lastAccess | UInt32(item.key.count) << 24, toByteOffset: 32, as: UInt32.self)
        bytes[36] = item.metaFlags.rawValue | (item.isFetched ? fetchedBit : item.frequency > 0 ? inheritedBit : 0)
        if let key = item.key.baseAddress { memcpy(start + headerBytes, key, item.key.count) }
        item.value.copy(to: start + headerBytes + item.key.count)
        start.storeBytes(of: Checksum.of(.init(rebasing: bytes[8...]), seed: item.hash), as: UInt64.self)
    }

    /// 1 if the stub began with a read although this value was never fetched, as after an overwrite. Only a higher frequency
    /// shows a fetch.
    var inheritedFrequency: UInt8 { start.load(fromByteOffset: 36, as: UInt8.self) & Self.inheritedBit == 0 ? 0 : 1 }

    var key: UnsafeRawBufferPointer {
        let access = start.loadUnaligned(fromByteOffset: 32, as: UInt32.self)
        return UnsafeRawBufferPointer(start: start + Self.headerBytes, count: Int(access >> 24))
    }

    /// The item, with the current metadata of its stub and slot.
    func view(_ stub: Stub.Fields, frequency: UInt8) -> ItemView {
        let access = start.loadUnaligned(fromByteOffset: 32, as: UInt32.self)
        let bits = start.load(fromByteOffset: 36, as: UInt8.self)
        let valueBytes = Int(start.loadUnaligned(fromByteOffset: 28, as: UInt32.self))
        var word = Record.bits(stub.alteration?.metaFlags ?? MetaFlags(rawValue: bits).intersection(.all))
        if bits & Self.fetchedBit != 0 || frequency > inheritedFrequency { word |= Record.fetchedBit }
        return ItemView(
            key: key,
            value: ItemValue(UnsafeRawBufferPointer(start: start + Self.headerBytes + key.count, count: valueBytes)),
            flags: start.loadUnaligned(fromByteOffset: 24, as: UInt32.self),
            expiry: stub.expiry,
            version: stub.version,
            unique: stub.alteration?.unique ?? start.loadUnaligned(fromByteOffset: 16, as: UInt64.self),
            hash: item.hash,
            head: UInt64(access) << 32 | UInt64(word),
            frequency: frequency,
            isTombstone: false
        )
    }
}
