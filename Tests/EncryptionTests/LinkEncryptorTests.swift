import ClusterCore
import Encryption
import Testing

@Suite struct LinkEncryptorTests {
    private static func secret(_ number: UInt8) -> [UInt8] { [UInt8](repeating: number, count: 32) }

    private static func encryptor(
        _ role: LinkEncryptor.Role,
        _ ring: KeyRing = KeyRing(KeyRingTests.key(1)),
        name: String = "henge",
        hasAES: Bool? = nil
    ) -> LinkEncryptor {
        LinkEncryptor(role, ring: ring, clusterName: name, secret: secret(role == .caller ? 11 : 12), hasAES: hasAES)
    }

    private struct Decrypted {
        var plain: [UInt8]
        var answer: [UInt8]
    }

    private static func decrypt(_ encryptor: inout LinkEncryptor, _ bytes: [UInt8]) throws -> Decrypted {
        var input = ByteBuffer()
        input.append(bytes)
        var plain = ByteBuffer()
        var answer = ByteBuffer()
        try encryptor.decrypt(&input, into: &plain, answer: &answer)
        return Decrypted(plain: plain.array(), answer: answer.array())
    }

    private static func encrypt(_ encryptor: inout LinkEncryptor, _ bytes: [UInt8]) -> [UInt8] {
        var output = ByteBuffer()
        bytes.withUnsafeBytes { encryptor.encrypt($0, into: &output) }
        return output.array()
    }

    /// Both sides of an established connection.
    private static func pair(
        callerHasAES: Bool? = nil,
        calledHasAES: Bool? = nil
    ) throws -> (caller: LinkEncryptor, called: LinkEncryptor) {
        var caller = encryptor(.caller, hasAES: callerHasAES)
        var called = encryptor(.called, hasAES: calledHasAES)
        let answer = try decrypt(&called, caller.greeting).answer
        _ = try decrypt(&caller, answer)
        return (caller, called)
    }

    /// Computed with X25519, AES-256-OCB and ChaCha20-Poly1305 from Python's `cryptography`, and `hashlib`.
    @Test(arguments: [
        (true, "13000000723dd691a281632dae5ce128e4b81341d58b23"),
        (false, "130000005859cea7d3a544c841469c4569df4461d8bbff"),
    ])
    func `greeting and record are as written down`(_ hasAES: Bool, _ record: String) throws {
        var (caller, called) = try Self.pair(callerHasAES: hasAES, calledHasAES: hasAES)
        #expect(
            Self.hexadecimal(caller.greeting) == "484c020" + (hasAES ? "2" : "0")
                + "f5978f5773b2d8b76aa9b53660032bc8f5d8bee3a3ae4e3b3a7fd49ade81f7347a34aa68018fc562e8"
        )
        let encrypted = Self.encrypt(&caller, [1, 2, 3])
        #expect(Self.hexadecimal(encrypted) == record)
        #expect(try Self.decrypt(&called, encrypted).plain == [1, 2, 3])
    }

    @Test func `the copy of an encryptor goes on by itself`() throws {
        var (caller, called) = try Self.pair(callerHasAES: true, calledHasAES: true)
        var copy = caller
        let encrypted = Self.encrypt(&caller, [1, 2, 3])
        #expect(Self.encrypt(&copy, [1, 2, 3]) == encrypted)
        #expect(try Self.decrypt(&called, encrypted + Self.encrypt(&copy, [4])).plain == [1, 2, 3, 4])
    }

    private static func hexadecimal(_ bytes: [UInt8]) -> String {
        bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }

    @Test(arguments: [(true, false), (false, true)])
    func `a node without instructions for AES and one with them agree`(_ caller: Bool, _ called: Bool) throws {
        var (caller, called) = try Self.pair(callerHasAES: caller, calledHasAES: called)
        #expect(try Self.decrypt(&called, Self.encrypt(&caller, [1, 2, 3])).plain == [1, 2, 3])
        #expect(try Self.decrypt(&caller, Self.encrypt(&called, [4])).plain == [4])
    }

    @Test func `a record of a tag alone is refused like any other forgery`() throws {
        var called = try Self.pair(callerHasAES: true, calledHasAES: true).called
        #expect(throws: LinkEncryptionError(.forged)) {
            try Self.decrypt(&called, [16] + Array(repeating: 0, count: 19))
        }
    }

    @Test func `both sides read each other, in pieces of any size`() throws {
        var (caller, called) = try Self.pair()
        #expect(caller.keyID == KeyRingTests.key(1).id && called.keyID == KeyRingTests.key(1).id)
        let text = (0..<200_000).map { UInt8(truncatingIfNeeded: $0 * 7) }
        let encrypted = Self.encrypt(&caller, text)
        #expect(encrypted.count > text.count)
        var random = Xoshiro256(seed: 3)
        var input = ByteBuffer()
        var plain = ByteBuffer()
        var answer = ByteBuffer()
        var offset = 0
        while offset < encrypted.count {
            let end = min(encrypted.count, offset + Int.random(in: 1...9000, using: &random))
            input.append(Array(encrypted[offset..<end]))
            try called.decrypt(&input, into: &plain, answer: &answer)
            offset = end
        }
        #expect(plain.array() == text)
        #expect(try Self.decrypt(&caller, Self.encrypt(&called, [1, 2, 3])).plain == [1, 2, 3])
    }

    @Test func `a record that is changed, repeated or left out is refused`() throws {
        let (caller, called) = try Self.pair()
        var sending = caller
        let first = Self.encrypt(&sending, [1, 2, 3])
        let second = Self.encrypt(&sending, [4, 5, 6])
        for index in 0..<first.count {
            var changed = first
            changed[index] ^= 0x10
            var receiving = called
            // With a larger length field the receiver waits for more bytes. The result must be an error or no output.
            let decrypted = try? Self.decrypt(&receiving, changed)
            #expect(decrypted == nil || decrypted?.plain == [], "byte \(index)")
        }
        var receiving = called
        #expect(try Self.decrypt(&receiving, first).plain == [1, 2, 3])
        #expect(throws: LinkEncryptionError(.forged)) { try Self.decrypt(&receiving, first) }
        receiving = called
        #expect(throws: LinkEncryptionError(.forged)) { try Self.decrypt(&receiving, second) }
    }

    @Test func `who lacks the key, or has it for another cluster, is refused by cause`() throws {
        var called = Self.encryptor(.called)
        let stranger = Self.encryptor(.caller, KeyRing(KeyRingTests.key(9)))
        #expect(throws: LinkEncryptionError(.unknownKey)) { try Self.decrypt(&called, stranger.greeting) }
        let foreign = Self.encryptor(.caller, name: "other")
        #expect(throws: LinkEncryptionError(.foreignCluster)) { try Self.decrypt(&called, foreign.greeting) }
        #expect(throws: LinkEncryptionError(.plain)) { try Self.decrypt(&called, [5, 0, 0, 0, 1]) }
        // A peer that sends the key's id but lacks the key passes the handshake and fails at the first record.
        var liar = Self.encryptor(.caller, KeyRing(KeyRingTests.key(9)))
        var greeting = liar.greeting
        greeting.replaceSubrange(41..<45, with: Self.encryptor(.caller).greeting[41..<45])
        let answer = try Self.decrypt(&called, greeting).answer
        #expect(throws: LinkEncryptionError(.unknownKey)) { try Self.decrypt(&liar, answer) }
    }

    @Test func `the newest key that both have is taken`() throws {
        var newer = KeyRing(KeyRingTests.key(1))
        try newer.install(KeyRingTests.key(2))
        try newer.use(KeyRingTests.key(2).id)
        var caller = Self.encryptor(.caller, newer)
        var called = Self.encryptor(.called)
        _ = try Self.decrypt(&caller, try Self.decrypt(&called, caller.greeting).answer)
        #expect(caller.keyID == KeyRingTests.key(1).id)
        caller = Self.encryptor(.caller, newer)
        called = Self.encryptor(.called, newer)
        _ = try Self.decrypt(&caller, try Self.decrypt(&called, caller.greeting).answer)
        #expect(called.keyID == KeyRingTests.key(2).id)
    }

    @Test func `a connection goes over to another key in use, each direction by itself`() throws {
        var (caller, called) = try Self.pair()
        var ring = KeyRing(KeyRingTests.key(1))
        try ring.install(KeyRingTests.key(2))
        var output = ByteBuffer()
        called.adopt(ring, into: &output)
        caller.adopt(ring, into: &output)
        #expect(output.array() == [], "installing a key changes no connection")
        let before = Self.encrypt(&caller, [1])
        try ring.use(KeyRingTests.key(2).id)
        caller.adopt(ring, into: &output)
        let change = output.array()
        let after = Self.encrypt(&caller, [2])
        #expect(try Self.decrypt(&called, before + change + after).plain == [1, 2])
        #expect(called.keyID == KeyRingTests.key(2).id)
        #expect(caller.keyID == KeyRingTests.key(1).id)
        #expect(try Self.decrypt(&caller, Self.encrypt(&called, [3])).plain == [3])
        output.removeAll()
        called.adopt(ring, into: &output)
        #expect(try Self.decrypt(&caller, output.array() + Self.encrypt(&called, [4])).plain == [4])
        #expect(caller.keyID == KeyRingTests.key(2).id)
    }

    @Test func `a side that lacks the other's new key ends the connection`() throws {
        var (caller, called) = try Self.pair()
        var ring = KeyRing(KeyRingTests.key(1))
        try ring.install(KeyRingTests.key(2))
        try ring.use(KeyRingTests.key(2).id)
        var output = ByteBuffer()
        caller.adopt(ring, into: &output)
        #expect(throws: LinkEncryptionError(.unknownKey)) { try Self.decrypt(&called, output.array()) }
    }

    @Test func `a replayed connection proves nothing`() throws {
        var (caller, _) = try Self.pair()
        let recorded = Self.encryptor(.caller).greeting
        let record = Self.encrypt(&caller, [1, 2, 3])
        var later = LinkEncryptor(
            .called,
            ring: KeyRing(KeyRingTests.key(1)),
            clusterName: "henge",
            secret: Self.secret(99)
        )
        #expect(throws: LinkEncryptionError(.forged)) { try Self.decrypt(&later, recorded + record) }
    }
}
