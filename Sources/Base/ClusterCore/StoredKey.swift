/// The internal form of a key: the client's key with a tenant prefix.
///
/// No client may reach another tenant's items, whatever key it sends. So a tenant's keys have a prefix in all hashes,
/// records and frames: a line feed and the tenant's number. Keys without a tenant are stored unchanged. Only
/// binary-protocol and base64 keys can begin with a line feed; those get the prefix of tenant 0, so that they cannot
/// imitate a tenant's key.
public enum StoredKey {
    /// The first byte of a prefix.
    @inlinable public static var mark: UInt8 { 0x0a }
    /// How long a prefix is, in bytes.
    @inlinable public static var prefixBytes: Int { 5 }
    /// The longest key with its prefix, in bytes.
    @inlinable public static var bytesMax: Int { 255 }

    /// Whether a client's key is stored without a prefix.
    @inlinable
    public static func isPlain(_ key: UnsafeRawBufferPointer, tenant: UInt32) -> Bool {
        tenant == 0 && (key.isEmpty || key[0] != mark)
    }

    /// Writes a client's key with its prefix to memory with room for `bytesMax` bytes.
    public static func write(
        _ key: UnsafeRawBufferPointer,
        tenant: UInt32,
        to room: UnsafeMutableRawBufferPointer
    ) -> UnsafeRawBufferPointer {
        room[0] = mark
        room.storeBytes(of: tenant.littleEndian, toByteOffset: 1, as: UInt32.self)
        UnsafeMutableRawBufferPointer(rebasing: room[prefixBytes...]).copyMemory(from: key)
        return UnsafeRawBufferPointer(rebasing: room[..<(prefixBytes + key.count)])
    }

    /// The prefix of a tenant's stored keys.
    public static func prefix(of tenant: UInt32) -> [UInt8] {
        [mark] + withUnsafeBytes(of: tenant.littleEndian) { Array($0) }
    }

    /// The key without its prefix, as the client sent it.
    @inlinable @inline(__always)
    public static func shown(_ key: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        hasPrefix(key) ? UnsafeRawBufferPointer(rebasing: key[prefixBytes...]) : key
    }

    /// The key's tenant; 0 if it has none.
    @inlinable
    public static func tenant(of key: UnsafeRawBufferPointer) -> UInt32 {
        hasPrefix(key) ? UInt32(littleEndian: key.loadUnaligned(fromByteOffset: 1, as: UInt32.self)) : 0
    }

    @inlinable
    static func hasPrefix(_ key: UnsafeRawBufferPointer) -> Bool { key.count >= prefixBytes && key[0] == mark }

    /// The number of a tenant, the same on all nodes; never 0.
    public static func number(ofTenant name: String) -> UInt32 {
        max(1, UInt32(truncatingIfNeeded: KeyHash.mix(KeyHash.hash(Array(name.utf8)))))
    }

    /// The same where `-` stands for the items without a tenant.
    package static func number(ofScope name: String) -> UInt32 { name == "-" ? 0 : number(ofTenant: name) }
}
