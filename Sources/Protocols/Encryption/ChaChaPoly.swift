internal import CSodium

/// ChaCha20-Poly1305 (RFC 8439). It needs neither special CPU instructions nor a key setup.
enum ChaChaPoly {
    /// Writes `plain`, encrypted, and its tag to `output`, which may begin where `plain` does.
    static func encrypt(
        _ plain: UnsafeRawBufferPointer,
        with key: [UInt8],
        _ counter: UInt64,
        authenticating context: UnsafeRawBufferPointer,
        to output: UnsafeMutableRawPointer
    ) {
        withUnsafeBytes(of: Nonce(counter)) { nonce in
            _ = crypto_aead_chacha20poly1305_ietf_encrypt(
                output,
                nil,
                plain.baseAddress,
                UInt64(plain.count),
                context.baseAddress,
                UInt64(context.count),
                nil,
                nonce.baseAddress.unsafelyUnwrapped,
                key
            )
        }
    }

    /// Writes the plaintext to `output`. Returns false if authentication fails.
    static func decrypt(
        _ encrypted: UnsafeRawBufferPointer,
        with key: [UInt8],
        _ counter: UInt64,
        authenticating context: UnsafeRawBufferPointer,
        to output: UnsafeMutableRawPointer
    ) -> Bool {
        withUnsafeBytes(of: Nonce(counter)) { nonce in
            crypto_aead_chacha20poly1305_ietf_decrypt(
                output,
                nil,
                nil,
                encrypted.baseAddress.unsafelyUnwrapped,
                UInt64(encrypted.count),
                context.baseAddress,
                UInt64(context.count),
                nonce.baseAddress.unsafelyUnwrapped,
                key
            ) == 0
        }
    }
}
