internal import CSodium

/// The libsodium functions that encryption needs, apart from the ciphers.
enum Sodium {
    /// The length of keys, secret and public, in bytes.
    static let keyBytes = 32
    /// How much longer an encrypted text is than the plain one, in bytes.
    static let tagBytes = 16

    /// Whether this processor has AES instructions. Without them AES is slow, and its timing leaks the key.
    static let hasAES: Bool = {
        precondition(sodium_init() >= 0, "libsodium does not start")
        return crypto_aead_aes256gcm_is_available() == 1
    }()

    /// A key for one purpose, by keyed BLAKE2b (RFC 7693).
    ///
    /// - Parameter secret: 16 to 64 bytes.
    static func derive(from secret: [UInt8], purpose: String, _ context: [UInt8]) -> [UInt8] {
        // This initializes the library.
        _ = hasAES
        let input = Array(purpose.utf8) + [0] + context
        var key = [UInt8](repeating: 0, count: keyBytes)
        let status = crypto_generichash(&key, keyBytes, input, UInt64(input.count), secret, secret.count)
        precondition(status == 0, "no key derives from a secret of \(secret.count) bytes")
        return key
    }

    /// The public half of a key pair (X25519, RFC 7748).
    static func publicKey(of secret: [UInt8]) -> [UInt8] {
        precondition(secret.count == keyBytes, "a secret of \(secret.count) bytes")
        var key = [UInt8](repeating: 0, count: keyBytes)
        let status = crypto_scalarmult_base(&key, secret)
        precondition(status == 0, "a secret without a public half")
        return key
    }

    /// The X25519 shared secret. Nil for a low-order public key, which would give the same result with every secret
    /// key.
    static func shared(_ secret: [UInt8], _ publicKey: [UInt8]) -> [UInt8]? {
        precondition(secret.count == keyBytes && publicKey.count == keyBytes, "a key of another length")
        var result = [UInt8](repeating: 0, count: keyBytes)
        return crypto_scalarmult(&result, secret, publicKey) == 0 ? result : nil
    }

    /// SHA-256.
    static func hash(_ bytes: [UInt8]) -> [UInt8] {
        var result = [UInt8](repeating: 0, count: 32)
        crypto_hash_sha256(&result, bytes, UInt64(bytes.count))
        return result
    }
}

/// The nonce of a counter: 4 zero bytes, then the counter, little-endian.
struct Nonce {
    private let zero: UInt32 = 0
    private let low: UInt32
    private let high: UInt32

    init(_ counter: UInt64) {
        low = UInt32(truncatingIfNeeded: counter).littleEndian
        high = UInt32(truncatingIfNeeded: counter >> 32).littleEndian
    }
}
