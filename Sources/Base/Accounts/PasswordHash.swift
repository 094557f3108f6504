internal import CSodium

/// What is kept of a password: Argon2id with a salt of its own (RFC 9106), in the usual form `$argon2id$v=19$m=…`.
package struct PasswordHash: Hashable, Sendable {
    /// How many random bytes `init(of:salt:)` takes.
    package static let saltBytes = Int(crypto_pwhash_argon2id_SALTBYTES)
    /// The longest password, in bytes.
    package static let passwordBytesMax = 256
    /// The memory of a new hash. Each login takes it beside a full store, so the cost of a guess lies in the passes.
    package static let usualMemoryBytes = 8 << 20
    /// The passes of a new hash: some 80 ms, which is what each guess costs.
    private static let passes = 16
    /// The most memory that a hash from elsewhere may ask for, in KiB, and the most passes.
    private static let (passesMax, memoryKibibytesMax) = (20, 1024 * 1024)

    package let text: String
    /// The memory that `matches` takes while it runs.
    package let memoryBytes: Int

    /// Nil if the text is not such a hash, or its cost exceeds the limits.
    package init?(text: String) {
        precondition(sodium_init() >= 0, "libsodium does not start")
        let words = text.split(separator: "$", omittingEmptySubsequences: false)
        guard words.count == 6, words[1] == "argon2id", text.utf8.count < Int(crypto_pwhash_STRBYTES) else {
            return nil
        }
        let costs = words[3].split(separator: ",").map { $0.split(separator: "=").last.flatMap { Int($0) } ?? .max }
        guard costs.count == 3, costs[0] <= Self.memoryKibibytesMax, costs[1] <= Self.passesMax,
            // It returns 1 for a valid hash with other cost parameters, and -1 for an invalid one.
            crypto_pwhash_str_needs_rehash(text, UInt64(Self.passes), Self.usualMemoryBytes) >= 0
        else { return nil }
        (self.text, memoryBytes) = (text, costs[0] << 10)
    }

    /// Hashes a password; nil where the memory for it is not there.
    ///
    /// - Parameter salt: `saltBytes` cryptographically random bytes.
    package init?(of password: [UInt8], salt: [UInt8]) {
        precondition(sodium_init() >= 0, "libsodium does not start")
        precondition(salt.count == Self.saltBytes, "a salt of \(salt.count) bytes")
        var hash = [UInt8](repeating: 0, count: 32)
        let characters = password.map { CChar(bitPattern: $0) }
        let status = crypto_pwhash(
            &hash,
            UInt64(hash.count),
            characters,
            UInt64(characters.count),
            salt,
            UInt64(Self.passes),
            Self.usualMemoryBytes,
            crypto_pwhash_ALG_ARGON2ID13
        )
        guard status == 0 else { return nil }
        memoryBytes = Self.usualMemoryBytes
        text = "$argon2id$v=19$m=\(memoryBytes >> 10),t=\(Self.passes),p=1$\(Self.base64(salt))$\(Self.base64(hash))"
    }

    /// Verifies a password. Takes about 80 ms.
    package func matches(_ password: [UInt8]) -> Bool {
        let characters = password.map { CChar(bitPattern: $0) }
        return crypto_pwhash_str_verify(text, characters, UInt64(characters.count)) == 0
    }

    static func base64(_ bytes: [UInt8]) -> String {
        let variant = sodium_base64_VARIANT_ORIGINAL_NO_PADDING
        var text = [CChar](repeating: 0, count: sodium_base64_encoded_len(bytes.count, variant))
        sodium_bin2base64(&text, text.count, bytes, bytes.count, variant)
        return String(decoding: text.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
