package import Accounts
import ClusterCore
import Encryption
import Glibc
package import HengeCommands
import Provisioning
import Reactor
import Settings
package import TLS

/// The contents of the access control files: users, tokens, gateway keys and certificates.
package struct AccessFiles: Sendable {
    /// Where the files are; nil for those that the process does not have.
    package struct Sources: Sendable {
        package var users: String?
        /// Set for a bridge, whose clients all share their keys.
        package var allowsOneTenantOnly = false
        /// Set if other hosts are served only because every client must log in.
        var forbidsDefaultUser = false
        /// See `NodeSettings.loginBytesMax`.
        var loginBytesMax = Int.max
        package var tokens: String?
        var gateways: String?
        var gatewayKey: String?
        package var clientIdentity: TLSIdentity?
        package var adminIdentity: TLSIdentity?

        package init() {}

        init(_ settings: NodeSettings) {
            (users, tokens, gateways) = (settings.usersFile, settings.tokensFile, settings.gatewaysFile)
            loginBytesMax = settings.loginBytesMax
            gatewayKey = settings.isGateway ? settings.gatewayKeyFile : nil
            if let certificate = settings.tlsCertificate, let key = settings.tlsKey {
                clientIdentity = TLSIdentity(
                    certificate: certificate,
                    key: key,
                    clientAuthority: settings.tlsClientAuthority,
                    // With a users file, a client can log in by password instead.
                    requiresCertificate: settings.usersFile == nil,
                    minimum: settings.tlsMinimum == .v13 ? .v13 : .v12
                )
            }
            if let certificate = settings.adminCertificate, let key = settings.adminKey {
                adminIdentity = TLSIdentity(certificate: certificate, key: key)
            }
        }

        /// The same with other paths for some files.
        fileprivate func replacing(_ paths: [String: String]) -> Sources {
            func replaced(_ path: String) -> String { paths[path] ?? path }
            func replaced(identity: TLSIdentity) -> TLSIdentity {
                var result = identity
                (result.certificate, result.key) = (replaced(identity.certificate), replaced(identity.key))
                result.clientAuthority = identity.clientAuthority.map(replaced(_:))
                return result
            }
            var result = self
            (result.users, result.tokens) = (users.map(replaced(_:)), tokens.map(replaced(_:)))
            result.gateways = gateways.map(replaced(_:))
            result.clientIdentity = clientIdentity.map(replaced(identity:))
            result.adminIdentity = adminIdentity.map(replaced(identity:))
            return result
        }

        fileprivate func paths(of part: Part) -> [String?] {
            switch part {
            case .users: [users]
            case .tokens: [tokens]
            case .gateways: [gateways]
            case .gatewayKey: [gatewayKey]
            case .certificate: [clientIdentity?.certificate, clientIdentity?.key]
            case .clientAuthority: [clientIdentity?.clientAuthority]
            case .adminCertificate: [adminIdentity?.certificate, adminIdentity?.key]
            }
        }
    }

    /// What is adopted by itself, so that a fault in one part delays no revocation in another.
    fileprivate enum Part: CaseIterable {
        case users, tokens, gateways, gatewayKey, certificate, clientAuthority, adminCertificate
    }

    /// A certificate gets a warning this long before it expires. The alert HengeCertificateExpires has the same limit.
    private static let expiryWarningDays: Int64 = 14

    /// Nil where there is no users file.
    package private(set) var users: Users?
    /// Nil where there is no tokens file.
    package private(set) var tokens: Tokens?
    /// Nil where there is no gateways file.
    private(set) var gatewayKeys: GatewayKeys?
    /// A gateway's own key.
    private(set) var gatewayKey: ClusterKey?
    /// Nil where nobody connects by TLS.
    package private(set) var certificates: TLSContext?
    /// Nil where the admin port speaks no TLS.
    package private(set) var adminCertificates: TLSContext?
    /// Nil unless `henge setup` has installed this node.
    private(set) var installed: InstalledFiles?
    /// The files in use, which may be copies of `installed`.
    private var sources: Sources
    private var watched: [(part: Part, files: WatchedFiles)]

    /// Reads all files. An error names the problem and its location.
    package init(_ sources: Sources) throws(CommandError) {
        self.sources = sources
        watched = Part.allCases.map { ($0, WatchedFiles(sources.paths(of: $0))) }
        // The first certificate comes with the authorities.
        for part in Part.allCases where part != .clientAuthority { self = try reading(part) }
    }

    init(_ settings: NodeSettings, listener: DefaultListener?, installed: InstalledFiles? = nil) throws(CommandError) {
        var sources = Sources(settings).replacing(installed?.replacements ?? [:])
        sources.forbidsDefaultUser = listener == .behindLogin
        try self.init(sources)
        self.installed = installed
    }

    /// Turns to the installed files or to their copies, whichever are newer now. Returns the paths that it has read.
    mutating func use(_ files: InstalledFiles, _ settings: NodeSettings) throws(CommandError) -> [String] {
        var next = self
        (next.installed, next.sources) = (files, Sources(settings).replacing(files.replacements))
        (next.sources.forbidsDefaultUser, next.sources.loginBytesMax) = (
            sources.forbidsDefaultUser, sources.loginBytesMax
        )
        var read: [String] = []
        for (index, (part, _)) in watched.enumerated() where next.sources.paths(of: part) != sources.paths(of: part) {
            next.watched[index].files = WatchedFiles(next.sources.paths(of: part))
            next = try next.reading(part)
            read += next.sources.paths(of: part).prefix(1).compactMap { $0 }.filter { !read.contains($0) }
        }
        self = next
        return read
    }

    /// Nil without a path.
    static func users(at path: String?) throws(CommandError) -> Users? {
        try read(path, "users file") { text throws(UsersError) in try Users(text) }
    }

    /// The names of the settings whose files were read.
    var names: [String] {
        [
            users.map { _ in "client.users-file" }, tokens.map { _ in "admin.tokens-file" },
            certificates.map { _ in "client.tls-certificate" },
            adminCertificates.map { _ in "admin.tls-certificate" },
            gatewayKeys.map { _ in "cluster.gateways-file" }, gatewayKey.map { _ in "cluster.gateway-key-file" },
        ].compactMap { $0 }
    }

    /// How many changed files cannot be used.
    package var unusableCount: Int { watched.count { $0.files.problem != nil } }

    /// A sentence for each changed file that cannot be used, and for each certificate that expires soon.
    package var warnings: [String] {
        var warnings = watched.compactMap(\.files.problem).map {
            "\($0); the previous content stays in use until you correct the file"
        }
        let now = Int64(SystemClock.read().unixMilliseconds / 1000)
        for (identity, context) in [(sources.clientIdentity, certificates), (sources.adminIdentity, adminCertificates)]
        {
            guard let identity, let end = context?.expiresAt, end - now < Self.expiryWarningDays * 86_400 else {
                continue
            }
            let days = (end - now) / 86_400
            let state = end < now ? "has expired" : "expires within " + (days == 0 ? "a day" : "\(days + 1) days")
            warnings.append("the certificate from \(identity.certificate) \(state): renew it")
        }
        // Both ports may have one certificate.
        return warnings.reduce(into: []) { if !$0.contains($1) { $0.append($1) } }
    }

    /// Throws if the check of a password would take more memory, and refuses such users files from now on.
    mutating func limitLogins(to bytesMax: Int) throws(CommandError) {
        sources.loginBytesMax = bytesMax
        guard let path = sources.users,
            let large = users?.credentials.first(where: { $0.password?.memoryBytes ?? 0 > bytesMax })
        else { return }
        throw CommandError(
            .usage,
            """
            cannot use the users file \(path): a login of \(large.user.name) takes \
            \(Readable.bytes(large.password?.memoryBytes ?? 0)), but the memory limit leaves \(Readable.bytes(bytesMax)); \
            set the password again with 'henge user remove' and 'henge user add', or restart with a higher limit
            """
        )
    }

    /// Takes the content of the files that have changed and can be used. Returns their paths.
    package mutating func adoptChanges() -> [String] {
        var adopted: [String] = []
        for index in watched.indices {
            var (part, files) = watched[index]
            if let newer = files.poll({ () throws(CommandError) in try reading(part) }) {
                self = newer
                adopted += sources.paths(of: part).prefix(1).compactMap { $0 }
            }
            watched[index].files = files
        }
        return adopted
    }

    /// A copy in which one part is as its files are now.
    private func reading(_ part: Part) throws(CommandError) -> AccessFiles {
        var next = self
        switch part {
        case .users:
            next.users = try Self.users(at: sources.users)
            if sources.forbidsDefaultUser, next.users?.fallback != nil {
                throw CommandError(
                    .usage,
                    """
                    the user '\(Users.defaultName)' in \(sources.users ?? "") would admit other hosts without a login: \
                    remove it, or set client.listen to "127.0.0.1" or "0.0.0.0" and restart the node
                    """
                )
            }
            try next.limitLogins(to: sources.loginBytesMax)
            if sources.allowsOneTenantOnly, Set(next.users?.credentials.map(\.user.tenant) ?? []).count > 1 {
                throw CommandError(
                    .usage,
                    "--users-file: all clients of a bridge share their keys; list the users of one tenant only"
                )
            }
        case .tokens:
            next.tokens = try Self.read(sources.tokens, "tokens file") { text throws(UsersError) in try Tokens(text) }
        case .gateways:
            if let path = sources.gateways { try Self.requirePrivate(path, "gateways file") }
            next.gatewayKeys = try Self.read(sources.gateways, "gateways file") { text throws(UsersError) in
                try GatewayKeys(text)
            }
        case .gatewayKey: next.gatewayKey = try Self.gatewayKey(sources.gatewayKey)
        case .certificate:
            next.certificates = try Self.context(sources.clientIdentity, certificates.map { .authorities(of: $0) })
        case .clientAuthority:
            next.certificates = try Self.context(sources.clientIdentity, certificates.map { .certificate(of: $0) })
        case .adminCertificate: next.adminCertificates = try Self.context(sources.adminIdentity, nil)
        }
        return next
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

    private static func context(_ identity: TLSIdentity?, _ kept: TLSContext.Kept?) throws(CommandError) -> TLSContext?
    {
        guard let identity else { return nil }
        do throws(TLSError) {
            return try TLSContext(identity, keeping: kept)
        } catch {
            throw CommandError(.usage, "\(error)")
        }
    }

    private static func read<Content>(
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
