package import ClusterCore
internal import Membership

// Encryption of connections between nodes.
//
// Each side generates an ephemeral key pair (X25519, RFC 7748) and sends the public key in the clear, with the ids of
// its cluster keys. The accepting side chooses one. The session keys derive from the shared secret, that cluster key
// and the whole handshake. Deriving them requires the cluster key, and is impossible once the key pairs are discarded
// (forward secrecy). Each side's first record proves that it has them.
//
// In the clear, little-endian: "HL", version, bit 1: the processor has instructions for AES (1 byte), cluster tag (4),
// public key (32), number of key ids (1), key ids. Then records: length of what follows (4 bytes), encrypted bytes, tag
// (16). The length is authenticated; the nonce is a counter of the direction. They are encrypted with AES-256-OCB where both
// sides have instructions for it, else with ChaCha20-Poly1305, which takes several times as long.
//
// When another cluster key becomes active, a connection rekeys without a pause. A record with the highest bit of its
// length set names the key, and later records in that direction use a key derived from the previous one and that
// cluster key. So no connection depends on an old key by the time it is removed.
//
// A gateway uses the same handshake with a key from outside the keyring. Such a connection never rekeys.

/// One side of an encrypted connection. It transforms bytes and does no I/O.
package struct LinkEncryptor: Sendable {
    /// Whether this side opened or accepted the connection.
    package enum Role: Hashable, Sendable {
        case caller
        case called
    }

    /// The most plain bytes of a record.
    package static let recordBytesMax = 64 * 1024
    private static let version: UInt8 = 2
    /// Bit 0 is not free: earlier builds offer AES-256-GCM by it. With those, records are encrypted with ChaCha20-Poly1305.
    private static let aesBit: UInt8 = 1 << 1
    private static let prefaceBytes = 41
    private static let tagBytes = Sodium.tagBytes

    private let role: Role
    private var ring: KeyRing
    private let clusterName: [UInt8]
    private let clusterTag: UInt32
    private let secret: [UInt8]
    private let hasAES: Bool
    private var preface: [UInt8] = []
    private var keys: Keys?
    private var gatewayKeys: [ClusterKey]
    /// The key of the handshake, if it was one of `gatewayKeys`. The other side is then no member.
    package private(set) var gatewayKey: ClusterKey?

    private struct Keys: Sendable {
        var sending: Direction
        var receiving: Direction
    }

    private struct Direction: Sendable {
        /// The cluster key from which it is derived.
        var id: ClusterKeyID
        var cipher: LinkCipher
        var records: UInt64 = 0

        /// Rekeys with another cluster key.
        mutating func change(to next: ClusterKey, _ clusterName: [UInt8]) {
            let key = Sodium.derive(from: next.material + cipher.key, purpose: "henge link 2 next", clusterName)
            cipher = LinkCipher(key: key, usesAES: cipher.usesAES)
            id = next.id
            records = 0
        }

        /// Encrypts the next record behind its length, which is written already.
        mutating func encrypt(_ plain: UnsafeRawBufferPointer, to record: UnsafeMutableRawPointer) {
            records += 1
            let length = UnsafeRawBufferPointer(start: record, count: 4)
            cipher.encrypt(plain, records, authenticating: length, to: record + 4)
        }

        /// Decrypts the next record; false where it is not authentic.
        mutating func decrypt(_ record: UnsafeRawBufferPointer, to plain: UnsafeMutableRawPointer) -> Bool {
            records += 1
            let length = UnsafeRawBufferPointer(rebasing: record[..<4])
            let encrypted = UnsafeRawBufferPointer(rebasing: record[4...])
            return cipher.decrypt(encrypted, records, authenticating: length, to: plain)
        }
    }

    /// Marks a record that names the cluster key of those that follow.
    private static let changeMark: UInt32 = 1 << 31

    /// - Parameters:
    ///   - secret: 32 random bytes, drawn for this connection alone.
    ///   - hasAES: whether this processor has AES instructions; nil to detect that.
    ///   - gatewayKeys: the keys that an initiator may use instead of the keyring.
    package init(
        _ role: Role,
        ring: KeyRing,
        clusterName: String,
        secret: [UInt8],
        hasAES: Bool? = nil,
        gatewayKeys: [ClusterKey] = []
    ) {
        self.gatewayKeys = gatewayKeys
        self.role = role
        self.ring = ring
        self.clusterName = Array(clusterName.utf8)
        self.clusterTag = UInt32(truncatingIfNeeded: GossipDatagram.tag(ofCluster: clusterName))
        self.secret = secret
        self.hasAES = hasAES ?? Sodium.hasAES
        if role == .caller { preface = makePreface(ring.ids) }
    }

    /// Whether bytes look like the start of an encrypted connection. The check needs no key.
    package static func isEncrypted(_ bytes: UnsafeRawBufferPointer) -> Bool {
        bytes.count >= 3 && bytes[0] == UInt8(ascii: "H") && bytes[1] == UInt8(ascii: "L") && bytes[2] == version
    }

    /// What a caller sends first.
    package var greeting: [UInt8] { role == .caller ? preface : [] }

    /// Whether the other side's handshake is in, so that `encrypt` may be called.
    package var isEstablished: Bool { keys != nil }

    /// The cluster key that the other side last used; nil before the connection is established.
    package var keyID: ClusterKeyID? { keys?.receiving.id }

    /// Applies a new keyring. If the active key has changed, it writes a key change record to `output` and rekeys.
    package mutating func adopt(_ ring: KeyRing, into output: inout ByteBuffer) {
        guard gatewayKey == nil else { return }
        self.ring = ring
        guard let keys, keys.sending.id != ring.active else { return }
        withUnsafeBytes(of: ring.active.value.littleEndian) { appendRecord($0, mark: Self.changeMark, to: &output) }
        self.keys?.sending.change(to: ring.activeKey, clusterName)
    }

    private func makePreface(_ ids: [ClusterKeyID]) -> [UInt8] {
        var buffer = ByteBuffer(capacity: 64)
        buffer.append(UInt8(ascii: "H"))
        buffer.append(UInt8(ascii: "L"))
        buffer.append(Self.version)
        buffer.append(hasAES ? Self.aesBit : 0)
        buffer.appendInteger(clusterTag)
        buffer.append(Sodium.publicKey(of: secret))
        buffer.append(UInt8(ids.count))
        for id in ids { buffer.appendInteger(id.value) }
        return buffer.array()
    }

    // MARK: - Receiving

    /// Takes what is complete at the start of `input`: decrypts records into `plain`; a handshake's answer goes to
    /// `output`. Throws where the other side is no member of the cluster; the connection is then of no use.
    package mutating func decrypt(
        _ input: inout ByteBuffer,
        into plain: inout ByteBuffer,
        answer output: inout ByteBuffer
    ) throws(LinkEncryptionError) {
        var consumed = 0
        defer { input.removeFirst(consumed) }
        if keys == nil {
            guard let length = try shakeHands(input.bytes, answer: &output) else { return }
            consumed = length
        }
        while let length = try openRecord(UnsafeRawBufferPointer(rebasing: input.bytes[consumed...]), into: &plain) {
            consumed += length
        }
    }

    /// Reads the other side's part of the handshake; nil where it is not complete. Returns its length.
    private mutating func shakeHands(
        _ bytes: UnsafeRawBufferPointer,
        answer output: inout ByteBuffer
    ) throws(LinkEncryptionError) -> Int? {
        if bytes.count >= 2, bytes[0] != UInt8(ascii: "H") || bytes[1] != UInt8(ascii: "L") {
            throw LinkEncryptionError(.plain)
        }
        guard bytes.count >= Self.prefaceBytes else { return nil }
        let count = Int(bytes[Self.prefaceBytes - 1])
        guard bytes[2] == Self.version, (1...KeyRing.keysMax).contains(count), role == .called || count == 1 else {
            throw LinkEncryptionError(.malformed)
        }
        guard bytes.loadUnaligned(fromByteOffset: 4, as: UInt32.self).littleEndian == clusterTag else {
            throw LinkEncryptionError(.foreignCluster)
        }
        let length = Self.prefaceBytes + 4 * count
        guard bytes.count >= length else { return nil }
        let offered = (0..<count).map { index in
            let offset = Self.prefaceBytes + 4 * index
            return ClusterKeyID(bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self).littleEndian)
        }
        if offered.allSatisfy({ ring[$0] == nil }), let key = gatewayKeys.first(where: { offered.contains($0.id) }) {
            (gatewayKey, ring) = (key, KeyRing(key))
        }
        gatewayKeys = []
        guard let id = offered.first(where: { ring[$0] != nil }), let key = ring[id] else {
            throw LinkEncryptionError(.unknownKey)
        }
        if role == .called {
            preface = makePreface([id])
            output.append(preface)
        }
        let other = Array(bytes[..<length])
        guard let shared = Sodium.shared(secret, Array(other[8..<40])) else { throw LinkEncryptionError(.malformed) }
        let transcript = Sodium.hash(role == .caller ? preface + other : other + preface)
        let usesAES = hasAES && other[3] & Self.aesBit != 0
        func direction(_ name: String) -> Direction {
            let purpose = "henge link 2 " + name
            let key = Sodium.derive(from: key.material + shared, purpose: purpose, transcript + clusterName)
            return Direction(id: id, cipher: LinkCipher(key: key, usesAES: usesAES))
        }
        let calling = direction("calling")
        let called = direction("called")
        keys =
            role == .caller
            ? Keys(sending: calling, receiving: called) : Keys(sending: called, receiving: calling)
        return length
    }

    /// Decrypts one record; nil where none is complete. Returns its length.
    private mutating func openRecord(
        _ bytes: UnsafeRawBufferPointer,
        into plain: inout ByteBuffer
    ) throws(LinkEncryptionError) -> Int? {
        guard bytes.count >= 4, keys != nil else { return nil }
        let word = bytes.loadUnaligned(as: UInt32.self).littleEndian
        let length = Int(word & ~Self.changeMark)
        guard (Self.tagBytes...(Self.recordBytesMax + Self.tagBytes)).contains(length) else {
            throw LinkEncryptionError(.malformed)
        }
        guard bytes.count >= 4 + length else { return nil }
        let count = length - Self.tagBytes
        let room = plain.reserve(max(count, 1))
        let isAuthentic = keys?.receiving.decrypt(
            UnsafeRawBufferPointer(rebasing: bytes[..<(4 + length)]),
            to: room.baseAddress.unsafelyUnwrapped
        )
        guard isAuthentic == true else { throw LinkEncryptionError(.forged) }
        if word & Self.changeMark == 0 {
            plain.commit(count)
        } else {
            guard count == 4 else { throw LinkEncryptionError(.malformed) }
            let id = ClusterKeyID(room.loadUnaligned(as: UInt32.self).littleEndian)
            guard let next = ring[id] else { throw LinkEncryptionError(.unknownKey) }
            keys?.receiving.change(to: next, clusterName)
        }
        return 4 + length
    }

    // MARK: - Sending

    /// Encrypts bytes into as many records as they need.
    package mutating func encrypt(_ plain: UnsafeRawBufferPointer, into output: inout ByteBuffer) {
        let records = plain.count / Self.recordBytesMax + 1
        _ = output.reserve(plain.count + records * (4 + Self.tagBytes))
        var offset = 0
        while offset < plain.count {
            let end = min(offset + Self.recordBytesMax, plain.count)
            appendRecord(UnsafeRawBufferPointer(rebasing: plain[offset..<end]), mark: 0, to: &output)
            offset = end
        }
    }

    private mutating func appendRecord(_ plain: UnsafeRawBufferPointer, mark: UInt32, to output: inout ByteBuffer) {
        precondition(keys != nil, "a connection seals nothing before the handshake")
        let length = plain.count + Self.tagBytes
        let room = output.reserve(4 + length)
        room.storeBytes(of: (UInt32(length) | mark).littleEndian, as: UInt32.self)
        keys?.sending.encrypt(plain, to: room.baseAddress.unsafelyUnwrapped)
        output.commit(4 + length)
    }
}

/// Why a connection was refused.
package struct LinkEncryptionError: Error, Hashable {
    package var cause: EncryptionRefusal

    package init(_ cause: EncryptionRefusal) {
        self.cause = cause
    }
}
