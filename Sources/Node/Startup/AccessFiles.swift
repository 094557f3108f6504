package import Accounts
import Encryption
import Glibc
package import HengeCommands
import Settings
package import TLS

/// The contents of the access control files: users, tokens, gateway keys and certificates.
package struct AccessFiles: Sendable {
    /// Nil where there is no users file.
    let users: Users?
    /// Nil where there is no tokens file.
    package let tokens: Tokens?
    /// Nil where there is no gateways file.
    let gatewayKeys: GatewayKeys?
    /// A gateway's own key.
    let gatewayKey: ClusterKey?
    /// Nil where nobody connects by TLS.
    let certificates: TLSContext?
    /// Nil where the admin port speaks no TLS.
    package let adminCertificates: TLSContext?
    /// The names of the settings whose files were read.
    let names: [String]

    /// Reads all files. An error names the problem and its location.
    init(_ settings: NodeSettings) throws(CommandError) {
        users = try Self.read(settings.usersFile, "users file") { text throws(UsersError) in try Users(text) }
        tokens = try Self.read(settings.tokensFile, "tokens file") { text throws(UsersError) in try Tokens(text) }
        if let path = settings.gatewaysFile { try Self.requirePrivate(path, "gateways file") }
        gatewayKeys = try Self.read(settings.gatewaysFile, "gateways file") { text throws(UsersError) in
            try GatewayKeys(text)
        }
        gatewayKey = settings.isGateway ? try Self.gatewayKey(settings.gatewayKeyFile) : nil
        certificates = try Self.certificates(settings.tlsCertificate, settings.tlsKey) { identity in
            identity.clientAuthority = settings.tlsClientAuthority
            // With a users file, a client can log in by password instead.
            identity.requiresCertificate = settings.usersFile == nil
            identity.minimum = settings.tlsMinimum == .v13 ? .v13 : .v12
        }
        adminCertificates = try Self.certificates(settings.adminCertificate, settings.adminKey) { _ in }
        names = [
            users.map { _ in "client.users-file" }, tokens.map { _ in "admin.tokens-file" },
            certificates.map { _ in "client.tls-certificate" },
            adminCertificates.map { _ in "admin.tls-certificate" },
            gatewayKeys.map { _ in "cluster.gateways-file" }, gatewayKey.map { _ in "cluster.gateway-key-file" },
        ].compactMap { $0 }
    }

    /// Throws if every user of the host can open a file that holds keys.
    package static func requirePrivate(_ path: String, _ kind: String) throws(CommandError) {
        var status = stat()
        guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG, status.st_mode & 0o007 != 0 else { return }
        throw CommandError(.usage, "the \(kind) is accessible to all users: run chmod o= \(path)")
    }

    private static func gatewayKey(_ path: String?) throws(CommandError) -> ClusterKey? {
        guard let path else { return nil }
        try requirePrivate(path, "gateway key file")
        if let key = ClusterKeyText.key(try CommandContext.readFile(path, bytesMax: ClusterKeyText.fileBytesMax)) {
            return key
        }
        throw CommandError(.usage, "\(path) does not contain a gateway key: create one with 'henge gateway-key add'")
    }

    package static func certificates(
        _ certificate: String?,
        _ key: String?,
        _ complete: (inout TLSIdentity) -> Void
    ) throws(CommandError) -> TLSContext? {
        guard let certificate, let key else { return nil }
        var identity = TLSIdentity(certificate: certificate, key: key)
        complete(&identity)
        do throws(TLSError) {
            return try TLSContext(identity)
        } catch {
            throw CommandError(.usage, "\(error)")
        }
    }

    package static func read<Content>(
        _ path: String?,
        _ kind: String,
        _ parse: (String) throws(UsersError) -> Content
    ) throws(CommandError) -> Content? {
        guard let path else { return nil }
        let text = try CommandContext.readFile(path, bytesMax: CommandContext.accessFileBytesMax)
        do throws(UsersError) {
            return try parse(text)
        } catch {
            throw CommandError(.usage, "cannot use the \(kind) \(path): \(error)")
        }
    }
}
