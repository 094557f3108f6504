internal import CSodium

/// What seals, or opens, one direction of a connection.
///
/// With AES-256-GCM the key is made ready once: for a short record that costs more than the cipher.
struct LinkCipher: Sendable {
    let key: [UInt8]
    /// One, or none where ChaCha20-Poly1305 is used. An optional's 512 bytes would be copied at each look, also at what has it.
    private var schedule: [crypto_aead_aes256gcm_state] = []

    init(key: [UInt8], usesAES: Bool) {
        self.key = key
        if usesAES {
            schedule = [crypto_aead_aes256gcm_state()]
            crypto_aead_aes256gcm_beforenm(&schedule, key)
        }
    }

    var usesAES: Bool { !schedule.isEmpty }

    /// Writes `plain`, sealed, and its tag to `output`.
    func seal(
        _ plain: UnsafeRawBufferPointer,
        _ counter: UInt64,
        authenticating context: UnsafeRawBufferPointer,
        to output: UnsafeMutableRawPointer
    ) {
        guard usesAES else {
            ChaChaPoly.seal(plain, with: key, counter, authenticating: context, to: output)
            return
        }
        withUnsafeBytes(of: Nonce(counter)) { nonce in
            _ = crypto_aead_aes256gcm_encrypt_afternm(
                output,
                nil,
                plain.baseAddress,
                UInt64(plain.count),
                context.baseAddress,
                UInt64(context.count),
                nil,
                nonce.baseAddress.unsafelyUnwrapped,
                schedule
            )
        }
    }

    /// Writes what was sealed to `output`; false where it is not authentic.
    func open(
        _ sealed: UnsafeRawBufferPointer,
        _ counter: UInt64,
        authenticating context: UnsafeRawBufferPointer,
        to output: UnsafeMutableRawPointer
    ) -> Bool {
        guard usesAES else {
            return ChaChaPoly.open(sealed, with: key, counter, authenticating: context, to: output)
        }
        return withUnsafeBytes(of: Nonce(counter)) { nonce in
            crypto_aead_aes256gcm_decrypt_afternm(
                output,
                nil,
                nil,
                sealed.baseAddress.unsafelyUnwrapped,
                UInt64(sealed.count),
                context.baseAddress,
                UInt64(context.count),
                nonce.baseAddress.unsafelyUnwrapped,
                schedule
            ) == 0
        }
    }
}
