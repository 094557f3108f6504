internal import COpenSSL
private import Glibc

// TLS for clients, by OpenSSL.
//
// The event loop owns the socket, and reads and writes once per iteration, so OpenSSL only sees byte buffers.
// `TLSConnection` sits between a socket and a session, as `EncryptedConnection` does between nodes.

/// Why a certificate or a key cannot be used.
package struct TLSError: Error, Hashable, CustomStringConvertible {
    package var description: String

    init(_ description: String) {
        self.description = description
    }

    /// Describes `attempt`, followed by the first error in this thread's OpenSSL error queue.
    static func last(_ attempt: String) -> TLSError {
        let code = ERR_get_error()
        ERR_clear_error()
        guard code != 0 else { return TLSError(attempt) }
        // An `errno` value, which OpenSSL 3 marks with the highest of 32 bits.
        let isSystem = code & 0x8000_0000 != 0
        let text = isSystem ? strerror(Int32(truncatingIfNeeded: code & 0x7fff_ffff)) : nil
        let reason = text.map { String(cString: $0) } ?? ERR_reason_error_string(code).map { String(cString: $0) }
        return TLSError(reason.map { "\(attempt): \($0)" } ?? attempt)
    }
}

/// A node's TLS certificate and key, and its requirements for clients.
package struct TLSIdentity: Hashable, Sendable {
    package enum Version: String, CaseIterable, Hashable, Sendable {
        case v12 = "1.2"
        case v13 = "1.3"
    }

    /// A PEM file with the certificate and its intermediates.
    package var certificate: String
    /// A PEM file with its private key, without a passphrase.
    package var key: String
    /// A certificate with its intermediates and its key, in place of the two files.
    package var pem: String?
    /// A PEM file with the certificate authorities that are trusted for client certificates.
    package var clientAuthority: String?
    /// Whether a client without a certificate is refused.
    package var requiresCertificate: Bool
    package var minimum: Version

    package init(
        certificate: String,
        key: String,
        clientAuthority: String? = nil,
        requiresCertificate: Bool = false,
        minimum: Version = .v12
    ) {
        self.certificate = certificate
        self.key = key
        self.clientAuthority = clientAuthority
        self.requiresCertificate = requiresCertificate
        self.minimum = minimum
    }
}

/// The TLS settings that connections share. Any thread may create a connection, which retains the context.
///
/// `@unchecked Sendable`: OpenSSL counts references and locks by itself, and nothing is set after `init`.
package final class TLSContext: @unchecked Sendable {
    /// The part of an earlier context that a new one takes over, instead of reading its files.
    package enum Kept {
        /// The certificate with its chain and its key.
        case certificate(of: TLSContext)
        /// The authorities for client certificates.
        case authorities(of: TLSContext)
    }

    let context: OpaquePointer
    let isServer: Bool
    /// Until when the certificate is valid, in Unix seconds; 0 for a client.
    package let expiresAt: Int64

    /// Reads certificate and key. Throws what is wrong with them, and in which file.
    package init(_ identity: TLSIdentity, keeping kept: Kept? = nil) throws(TLSError) {
        let context = try Self.makeContext(TLS_server_method())
        do throws(TLSError) {
            expiresAt = try Self.prepare(context, identity, kept)
        } catch {
            SSL_CTX_free(context)
            throw error
        }
        self.context = context
        isServer = true
    }

    /// A client context that does not verify the server, for load generators.
    package init() throws(TLSError) {
        context = try Self.makeContext(TLS_client_method())
        isServer = false
        expiresAt = 0
    }

    /// A client context that verifies the server's certificate.
    ///
    /// - Parameter authority: a PEM file with the trusted authorities; nil for the system trust store.
    package init(authority: String?) throws(TLSError) {
        context = try Self.makeContext(TLS_client_method())
        isServer = false
        expiresAt = 0
        ERR_clear_error()
        let isLoaded =
            authority.map { SSL_CTX_load_verify_file(context, $0) } ?? SSL_CTX_set_default_verify_paths(context)
        // `deinit` frees the context.
        guard isLoaded == 1 else {
            throw .last("cannot use the certificates in \(authority ?? "the system trust store")")
        }
        SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nil)
    }

    /// The DNS names, wildcards and IP addresses that a server's certificate covers.
    package var subjects: [String] {
        guard let certificate = SSL_CTX_get0_certificate(context),
            let list = X509_get_ext_d2i(certificate, NID_subject_alt_name, nil, nil).map(OpaquePointer.init)
        else { return [] }
        defer { GENERAL_NAMES_free(list) }
        return (0..<OPENSSL_sk_num(list)).compactMap { index in
            var kind: Int32 = 0
            let name = OPENSSL_sk_value(list, index)?.assumingMemoryBound(to: GENERAL_NAME.self)
            guard let value = GENERAL_NAME_get0_value(name, &kind), kind == GEN_DNS || kind == GEN_IPADD else {
                return nil
            }
            let string = value.assumingMemoryBound(to: ASN1_STRING.self)
            let bytes = UnsafeBufferPointer(
                start: ASN1_STRING_get0_data(string),
                count: Int(ASN1_STRING_length(string))
            )
            if kind == GEN_DNS { return String(decoding: bytes, as: UTF8.self) }
            guard bytes.count == 4 || bytes.count == 16 else { return nil }
            var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
            inet_ntop(bytes.count == 4 ? AF_INET : AF_INET6, bytes.baseAddress, &text, socklen_t(INET6_ADDRSTRLEN))
            return String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(truncatingIfNeeded:)), as: UTF8.self)
        }
    }

    deinit { SSL_CTX_free(context) }

    /// Every use of OpenSSL starts here.
    private static func makeContext(_ method: OpaquePointer?) throws(TLSError) -> OpaquePointer {
        // By default `exit` frees OpenSSL's global state, which crashes any thread that is still closing a connection.
        guard OPENSSL_init_ssl(UInt64(OPENSSL_INIT_NO_ATEXIT), nil) == 1, let context = SSL_CTX_new(method) else {
            throw .last("cannot initialize TLS")
        }
        return context
    }

    private static func prepare(
        _ context: OpaquePointer,
        _ identity: TLSIdentity,
        _ kept: Kept?
    ) throws(TLSError) -> Int64 {
        ERR_clear_error()
        // The default callback would prompt for a passphrase on the terminal.
        SSL_CTX_set_default_passwd_cb(context) { _, _, _, _ in 0 }
        guard copenssl_set_minimum(context, identity.minimum == .v13 ? TLS1_3_VERSION : TLS1_2_VERSION) == 1 else {
            throw .last("cannot set the minimum TLS version")
        }
        _ = SSL_CTX_set_options(context, copenssl_server_options())
        copenssl_release_buffers(context)
        if case .certificate(let earlier) = kept {
            var chain: OpaquePointer?
            SSL_CTX_ctrl(earlier.context, SSL_CTRL_GET_CHAIN_CERTS, 0, &chain)
            let (certificate, key) = (
                SSL_CTX_get0_certificate(earlier.context), SSL_CTX_get0_privatekey(earlier.context)
            )
            guard SSL_CTX_use_cert_and_key(context, certificate, key, chain, 1) == 1 else {
                throw .last("cannot keep the certificate from \(identity.certificate)")
            }
        } else if let pem = identity.pem {
            guard copenssl_use_pem(context, pem) == 1 else { throw .last("cannot use the cluster's certificate") }
        } else {
            try readCertificate(context, identity)
        }
        if let authority = identity.clientAuthority {
            if case .authorities(let earlier) = kept {
                SSL_CTX_set1_cert_store(context, SSL_CTX_get_cert_store(earlier.context))
                SSL_CTX_set_client_CA_list(context, SSL_dup_CA_list(SSL_CTX_get_client_CA_list(earlier.context)))
            } else {
                guard SSL_CTX_load_verify_file(context, authority) == 1, let names = SSL_load_client_CA_file(authority)
                else { throw .last("cannot use the certificates in \(authority)") }
                SSL_CTX_set_client_CA_list(context, names)
            }
            let mode = SSL_VERIFY_PEER | (identity.requiresCertificate ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0)
            SSL_CTX_set_verify(context, mode, nil)
            // Without a session id context, a server that verifies clients refuses session resumption.
            guard SSL_CTX_set_session_id_context(context, "henge", 5) == 1 else {
                throw .last("cannot set the TLS session id context")
            }
            try ClientTickets.expireWithCertificates(in: context)
        }
        return end(of: SSL_CTX_get0_certificate(context))
    }

    /// Until when a certificate is valid, in Unix seconds; 0 if that is unknown.
    package static func end(of certificate: OpaquePointer?) -> Int64 {
        var end = tm()
        guard let certificate, ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end) == 1 else { return 0 }
        return Int64(timegm(&end))
    }

    private static func readCertificate(_ context: OpaquePointer, _ identity: TLSIdentity) throws(TLSError) {
        guard SSL_CTX_use_certificate_chain_file(context, identity.certificate) == 1 else {
            throw .last("cannot use the certificate in \(identity.certificate)")
        }
        guard SSL_CTX_use_PrivateKey_file(context, identity.key, SSL_FILETYPE_PEM) == 1 else {
            throw .last("cannot use the private key in \(identity.key)")
        }
        guard SSL_CTX_check_private_key(context) == 1 else {
            throw .last("the key in \(identity.key) does not match the certificate in \(identity.certificate)")
        }
    }
}
