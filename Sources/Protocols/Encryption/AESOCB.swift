internal import CGcrypt

/// AES-256-OCB (RFC 7253). The key is set up only once, because that costs more than encrypting a short record.
///
/// From libgcrypt, which uses the wide AES instructions of newer processors. It measured faster than GCM.
struct AESOCB: Sendable {
    /// Each call mutates it, but only while it is uniquely referenced: see `begin`.
    private final class Context: @unchecked Sendable {
        let handle: gcry_cipher_hd_t

        init(key: [UInt8]) {
            precondition(AESOCB.isStarted, "libgcrypt does not start")
            var opened: gcry_cipher_hd_t?
            gcry_cipher_open(&opened, Int32(GCRY_CIPHER_AES256.rawValue), Int32(GCRY_CIPHER_MODE_OCB.rawValue), 0)
            guard let opened, gcry_cipher_setkey(opened, key, key.count) == 0 else {
                preconditionFailure("libgcrypt has no AES-256-OCB for a key of \(key.count) bytes")
            }
            handle = opened
        }

        deinit { gcry_cipher_close(handle) }
    }

    private static let isStarted = cgcrypt_start() != 0

    private let key: [UInt8]
    private var context: Context

    init(key: [UInt8]) {
        self.key = key
        context = Context(key: key)
    }

    /// Writes `plain`, encrypted, and its tag to `output`.
    mutating func encrypt(
        _ plain: UnsafeRawBufferPointer,
        _ counter: UInt64,
        authenticating header: UnsafeRawBufferPointer,
        to output: UnsafeMutableRawPointer
    ) {
        let isEncrypted =
            begin(counter, header)
            && gcry_cipher_encrypt(context.handle, output, plain.count, plain.baseAddress, plain.count) == 0
            && gcry_cipher_gettag(context.handle, output + plain.count, Sodium.tagBytes) == 0
        precondition(isEncrypted, "libgcrypt does not seal \(plain.count) bytes")
    }

    /// Writes the plaintext to `output`. Returns false if authentication fails; `output` must not be used then.
    mutating func decrypt(
        _ encrypted: UnsafeRawBufferPointer,
        _ counter: UInt64,
        authenticating header: UnsafeRawBufferPointer,
        to output: UnsafeMutableRawPointer
    ) -> Bool {
        let count = encrypted.count - Sodium.tagBytes
        guard count >= 0, let start = encrypted.baseAddress else { return false }
        return begin(counter, header) && gcry_cipher_decrypt(context.handle, output, count, start, count) == 0
            && gcry_cipher_checktag(context.handle, start + count, Sodium.tagBytes) == 0
    }

    /// Starts a record, and resets the state of the previous one.
    private mutating func begin(_ counter: UInt64, _ header: UnsafeRawBufferPointer) -> Bool {
        if !isKnownUniquelyReferenced(&context) { context = Context(key: key) }
        return withUnsafeBytes(of: Nonce(counter)) { gcry_cipher_setiv(context.handle, $0.baseAddress, $0.count) } == 0
            && gcry_cipher_authenticate(context.handle, header.baseAddress, header.count) == 0
            // The next call passes the whole record.
            && gcry_cipher_ctl(context.handle, Int32(GCRYCTL_FINALIZE.rawValue), nil, 0) == 0
    }
}
