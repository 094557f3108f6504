import COpenSSL

extension [UInt8] {
    /// Bytes from the system's cryptographic generator.
    static func random(_ count: Int) -> [UInt8] {
        var random = SystemRandomNumberGenerator()
        return (0..<count).map { _ in UInt8.random(in: 0...255, using: &random) }
    }

    var hexadecimal: String { map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() }

    /// As `sha256sum` prints it.
    var sha256: String {
        var digest = [UInt8](repeating: 0, count: 32)
        let status = EVP_Digest(self, count, &digest, nil, EVP_sha256(), nil)
        precondition(status == 1, "OpenSSL has no SHA-256")
        return digest.hexadecimal
    }
}
