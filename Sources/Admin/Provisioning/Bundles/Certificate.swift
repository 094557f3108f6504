import COpenSSL
import ClusterCore
import HengeCommands
import TLS

/// An X.509 certificate.
final class Certificate {
    /// What a new certificate is for.
    enum Purpose {
        /// It signs the nodes' certificates, and is signed by its own key.
        case authority
        /// It identifies these host names and IP addresses to TLS clients.
        case server(hosts: [String], issuer: Certificate)
    }

    private let pointer: OpaquePointer

    /// Reads the first certificate of a text.
    init(pem: String, name: String) throws(CommandError) {
        guard let pointer = PEM.read(pem, { PEM_read_bio_X509($0, nil, nil, nil) }) else {
            throw CommandError(.usage, "\(name) does not contain a PEM certificate")
        }
        self.pointer = pointer
    }

    /// Reads all certificates of a text.
    static func all(pem: String, name: String) throws -> [Certificate] {
        let start = "-----BEGIN CERTIFICATE-----"
        let found = try pem.ranges(of: start).map { try Certificate(pem: String(pem[$0.lowerBound...]), name: name) }
        return try found.isEmpty ? [Certificate(pem: pem, name: name)] : found
    }

    /// Makes a certificate. It is valid from yesterday on, for hosts whose clocks are behind.
    init(name: String, _ purpose: Purpose, key: PrivateKey, signedBy signer: PrivateKey, days: Int) throws {
        guard let pointer = X509_new() else { throw PEM.failure("make a certificate") }
        self.pointer = pointer
        var (issuer, extensions) = (pointer, [(NID_subject_key_identifier, "hash")])
        switch purpose {
        case .authority:
            extensions += [
                (NID_basic_constraints, "critical,CA:TRUE,pathlen:0"), (NID_key_usage, "critical,keyCertSign,cRLSign"),
            ]
        case .server(let hosts, let authority):
            issuer = authority.pointer
            let names = hosts.map { (IPAddress($0) == nil ? "DNS:" : "IP:") + $0 }.joined(separator: ",")
            extensions += [
                (NID_basic_constraints, "critical,CA:FALSE"), (NID_key_usage, "critical,digitalSignature"),
                (NID_ext_key_usage, "serverAuth"), (NID_subject_alt_name, names),
                (NID_authority_key_identifier, "keyid"),
            ]
        }
        let serial = BN_bin2bn([UInt8].random(16), 16, nil)
        defer { BN_free(serial) }
        let subject = X509_get_subject_name(pointer)
        var isMade =
            X509_set_version(pointer, Int(X509_VERSION_3)) == 1 && serial != nil
            && BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(pointer)) != nil
            && X509_NAME_add_entry_by_NID(subject, NID_commonName, MBSTRING_UTF8, name, -1, -1, 0) == 1
        isMade = isMade && X509_set_issuer_name(pointer, X509_get_subject_name(issuer)) == 1
        isMade = isMade && X509_time_adj_ex(X509_getm_notBefore(pointer), -1, 0, nil) != nil
        isMade = isMade && X509_time_adj_ex(X509_getm_notAfter(pointer), Int32(days), 0, nil) != nil
        isMade = isMade && X509_set_pubkey(pointer, key.pointer) == 1
        var context = X509V3_CTX()
        X509V3_set_ctx(&context, issuer, pointer, nil, nil, 0)
        for (identifier, value) in extensions where isMade {
            let made = X509V3_EXT_nconf_nid(nil, &context, identifier, value)
            defer { X509_EXTENSION_free(made) }
            isMade = made != nil && X509_add_ext(pointer, made, -1) == 1
        }
        guard isMade, X509_sign(pointer, signer.pointer, EVP_sha256()) > 0 else {
            throw PEM.failure("make a certificate")
        }
    }

    deinit { X509_free(pointer) }

    func pem() throws -> String { try PEM.write { PEM_write_bio_X509($0, pointer) } }

    /// The end of its validity, in seconds since 1970.
    var expiry: Int { Int(TLSContext.end(of: pointer)) }

    /// The common names of its subject and its CA; empty if there is none.
    var name: String { Self.commonName(X509_get_subject_name(pointer)) }
    var issuer: String { Self.commonName(X509_get_issuer_name(pointer)) }

    /// Its host names and IP addresses.
    static func subjects(pem: String) throws -> [String] {
        var identity = TLSIdentity(certificate: "", key: "")
        identity.pem = pem
        return try TLSContext(identity).subjects
    }

    private static func commonName(_ name: OpaquePointer?) -> String {
        var text = [CChar](repeating: 0, count: 256)
        let count = X509_NAME_get_text_by_NID(name, NID_commonName, &text, Int32(text.count))
        return String(decoding: text.prefix(Int(max(0, count))).map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    func isSigned(by key: PrivateKey) -> Bool { X509_verify(pointer, key.pointer) == 1 }

    /// Throws unless this is the certificate of that key.
    func require(_ key: PrivateKey) throws(CommandError) {
        guard X509_check_private_key(pointer, key.pointer) == 1 else {
            throw CommandError(.usage, "the private key in \(key.name) does not match its certificate")
        }
    }
}

/// The private key of a certificate.
final class PrivateKey {
    fileprivate let pointer: OpaquePointer
    /// Its file, for errors.
    fileprivate let name: String

    /// Generates a key on the curve P-256, which all TLS clients support.
    init() throws(CommandError) {
        let context = EVP_PKEY_CTX_new_from_name(nil, "EC", nil)
        defer { EVP_PKEY_CTX_free(context) }
        var made: OpaquePointer?
        guard context != nil, EVP_PKEY_keygen_init(context) == 1, EVP_PKEY_CTX_set_group_name(context, "P-256") == 1,
            EVP_PKEY_generate(context, &made) == 1, let made
        else { throw PEM.failure("generate a key") }
        (pointer, name) = (made, "memory")
    }

    init(pem: String, name: String) throws(CommandError) {
        // The default callback would prompt for a passphrase on the terminal.
        guard let pointer = PEM.read(pem, { PEM_read_bio_PrivateKey($0, nil, { _, _, _, _ in 0 }, nil) }) else {
            throw CommandError(.usage, "\(name) does not contain an unencrypted PEM private key")
        }
        (self.pointer, self.name) = (pointer, name)
    }

    deinit { EVP_PKEY_free(pointer) }

    func pem() throws -> String { try PEM.write { PEM_write_bio_PrivateKey($0, pointer, nil, nil, 0, nil, nil) } }
}

/// Passes texts to and from OpenSSL.
private enum PEM {
    static func read(_ text: String, _ parse: (_ source: OpaquePointer) -> OpaquePointer?) -> OpaquePointer? {
        text.withCString { characters in
            guard let source = BIO_new_mem_buf(characters, -1) else { return nil }
            defer { BIO_free(source) }
            return parse(source)
        }
    }

    static func write(_ encode: (_ sink: OpaquePointer) -> Int32) throws(CommandError) -> String {
        guard let sink = BIO_new(BIO_s_mem()) else { throw failure("encode PEM") }
        defer { BIO_free(sink) }
        guard encode(sink) == 1 else { throw failure("encode PEM") }
        var bytes = [UInt8](repeating: 0, count: BIO_ctrl_pending(sink))
        guard BIO_read(sink, &bytes, Int32(bytes.count)) == bytes.count else { throw failure("encode PEM") }
        return String(decoding: bytes, as: UTF8.self)
    }

    static func failure(_ attempt: String) -> CommandError {
        let reason = ERR_reason_error_string(ERR_peek_last_error()).map { String(cString: $0) }
        return CommandError(.failed, "cannot \(attempt): OpenSSL reports '\(reason ?? "no reason")'")
    }
}
