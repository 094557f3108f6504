/// What seals, or opens, one direction of a connection.
struct LinkCipher: Sendable {
    let key: [UInt8]
    /// Nil where ChaCha20-Poly1305 is used.
    private var aes: AESOCB?

    init(key: [UInt8], usesAES: Bool) {
        self.key = key
        aes = usesAES ? AESOCB(key: key) : nil
    }

    var usesAES: Bool { aes != nil }

    /// Writes `plain`, sealed, and its tag to `output`.
    mutating func seal(
        _ plain: UnsafeRawBufferPointer,
        _ counter: UInt64,
        authenticating context: UnsafeRawBufferPointer,
        to output: UnsafeMutableRawPointer
    ) {
        aes?.seal(plain, counter, authenticating: context, to: output)
            ?? ChaChaPoly.seal(plain, with: key, counter, authenticating: context, to: output)
    }

    /// Writes what was sealed to `output`; false where it is not authentic.
    mutating func open(
        _ sealed: UnsafeRawBufferPointer,
        _ counter: UInt64,
        authenticating context: UnsafeRawBufferPointer,
        to output: UnsafeMutableRawPointer
    ) -> Bool {
        aes?.open(sealed, counter, authenticating: context, to: output)
            ?? ChaChaPoly.open(sealed, with: key, counter, authenticating: context, to: output)
    }
}
