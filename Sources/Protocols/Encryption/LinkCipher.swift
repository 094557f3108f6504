/// What encrypts, or decrypts, one direction of a connection.
struct LinkCipher: Sendable {
    let key: [UInt8]
    /// Nil where ChaCha20-Poly1305 is used.
    private var aes: AESOCB?

    init(key: [UInt8], usesAES: Bool) {
        self.key = key
        aes = usesAES ? AESOCB(key: key) : nil
    }

    var usesAES: Bool { aes != nil }

    /// Writes `plain`, encrypted, and its tag to `output`.
    mutating func encrypt(
        _ plain: UnsafeRawBufferPointer,
        _ counter: UInt64,
        authenticating context: UnsafeRawBufferPointer,
        to output: UnsafeMutableRawPointer
    ) {
        aes?.encrypt(plain, counter, authenticating: context, to: output)
            ?? ChaChaPoly.encrypt(plain, with: key, counter, authenticating: context, to: output)
    }

    /// Writes the plaintext to `output`. Returns false if authentication fails.
    mutating func decrypt(
        _ encrypted: UnsafeRawBufferPointer,
        _ counter: UInt64,
        authenticating context: UnsafeRawBufferPointer,
        to output: UnsafeMutableRawPointer
    ) -> Bool {
        aes?.decrypt(encrypted, counter, authenticating: context, to: output)
            ?? ChaChaPoly.decrypt(encrypted, with: key, counter, authenticating: context, to: output)
    }
}
