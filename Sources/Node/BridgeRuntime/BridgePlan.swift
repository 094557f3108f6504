import Accounts
import AdminServer
import Bridge
import ClusterCore
import HengeCommands
import Reactor
import Settings
import Startup
import TLS

/// A bridge's configuration, from its flags and the files that they name. Building it has no side effects.
struct BridgePlan: Sendable {
    private static let clientPort: UInt16 = 11211
    private static let adminPort: UInt16 = 11213
    private static let loginFileBytesMax = 4096

    private(set) var configuration = BridgeConfiguration()
    private(set) var listeners: [(address: Endpoint, isSecured: Bool)] = []
    private(set) var destinations: [Side: Destination] = [:]
    private(set) var adminPlaces: [(place: AdminPlace, scope: AdminRouter.Scope)] = []
    let gate: AdminGate
    let files: BridgeFiles

    init(_ flags: BridgeFlags) throws(CommandError) {
        try Self.require(
            flags.keepAfterCrash != flags.flushAfterCrash,
            """
            pass either --keep-after-crash, if the clients' failover is off, or --flush-after-crash, which flushes \
            the old server whenever the bridge starts again
            """
        )
        try Self.require(
            flags.hengeLoginFile == nil || flags.usersFile != nil || flags.oldLoginFile != nil,
            """
            whoever reaches the bridge would use the login of --henge-login-file: pass --users-file; for clients \
            without a password, create it with 'henge user add default --users-file FILE'
            """
        )
        try Self.require(!flags.dataDir.isEmpty, "--data-dir: the path is empty")
        var sources = AccessFiles.Sources()
        (sources.users, sources.allowsOneTenantOnly, sources.tokens) = (flags.usersFile, true, flags.tokensFile)
        sources.adminIdentity = try Self.identity(flags.adminTlsCertificate, flags.adminTlsKey, prefix: "--admin-tls")
        sources.clientIdentity = try Self.identity(flags.tlsCertificate, flags.tlsKey, prefix: "--tls")
        let access = try AccessFiles(sources)
        (files, gate) = (BridgeFiles(access), AdminGate(access.tokens, certificates: access.adminCertificates))
        configuration.users = access.users
        configuration.flushesAfterCrash = flags.flushAfterCrash
        try readClients(flags)
        try readDialect(flags)
        try read(.old, flags.old, usesTLS: flags.oldTls, authority: flags.oldCa, loginFile: flags.oldLoginFile)
        try read(
            .henge,
            flags.henge,
            usesTLS: flags.hengeTls,
            authority: flags.hengeCa,
            loginFile: flags.hengeLoginFile
        )
        try Self.require(
            destinations[.old]?.address != destinations[.henge]?.address,
            "--old and --henge name the same server, so a move would delete its item"
        )
        adminPlaces = [(.socket(path: "\(flags.dataDir)/\(NodeSettings.adminSocketName)"), .everything)]
        if let text = flags.admin {
            let address = try Self.address(text, "--admin", defaultPort: Self.adminPort)
            adminPlaces.append((gate.certificates == nil ? .address(address) : .secured(address), .everything))
        }
        if let text = flags.metricsListen {
            adminPlaces.append((.address(try Self.address(text, "--metrics-listen", defaultPort: nil)), .probes))
        }
    }

    private mutating func readClients(_ flags: BridgeFlags) throws(CommandError) {
        try Self.require(
            (flags.tlsCertificate == nil) == (flags.listenTls == nil),
            "pass --listen-tls and --tls-certificate together"
        )
        for (flag, list, isSecured) in [("--listen", flags.listen, false), ("--listen-tls", flags.listenTls, true)] {
            for text in list?.split(separator: ",") ?? [] {
                listeners += try Self.resolve(Self.address(String(text), flag), flag).map { ($0, isSecured) }
            }
        }
        try Self.require(!listeners.isEmpty, "the bridge has no address for clients; pass --listen or --listen-tls")
        configuration.connectionsMax = flags.maxConnections
        try Self.require((1...500_000).contains(flags.maxConnections), "--max-connections must be from 1 to 500000")
        configuration.itemBytesMax = Units.bytes(flags.maxItemSize) ?? 0
        try Self.require(
            (1 << 10...128 << 20).contains(configuration.itemBytesMax),
            "--max-item-size: '\(flags.maxItemSize)' is not a size from 1K to 128M"
        )
    }

    private mutating func readDialect(_ flags: BridgeFlags) throws(CommandError) {
        let usual: Dialect = flags.oldLoginFile != nil ? .binary : flags.assumeTtl != nil ? .text : .meta
        guard let dialect = Dialect(rawValue: flags.oldProtocol ?? usual.rawValue) else {
            throw CommandError(.usage, "--old-protocol must be meta, text or binary")
        }
        configuration.oldDialect = dialect
        guard let text = flags.assumeTtl else {
            return try Self.require(
                dialect == .meta,
                "the \(dialect) protocol does not report an item's expiry; pass --assume-ttl, for example 1h"
            )
        }
        let seconds = Units.seconds(text) ?? 0
        try Self.require(
            (1...Int(Int32.max)).contains(seconds),
            "--assume-ttl: '\(text)' is not a duration such as 30m or 1h"
        )
        configuration.assumedSeconds = seconds
    }

    private mutating func read(
        _ side: Side,
        _ text: String,
        usesTLS: Bool,
        authority: String?,
        loginFile: String?
    ) throws(CommandError) {
        let flag = "--\(side)"
        try Self.require(usesTLS || authority == nil, "\(flag)-ca needs \(flag)-tls")
        let tls: TLSContext?
        do { tls = usesTLS ? try TLSContext(authority: authority) : nil } catch {
            throw CommandError(.usage, "\(error)")
        }
        let name = try Self.address(text, flag)
        destinations[side] = Destination(name, try Self.resolve(name, flag), tls: tls, own: listeners.map(\.address))
        try Self.require(
            destinations[side] != nil,
            "\(flag): \(text) leads to this bridge; pass the server's own address"
        )

        guard let loginFile else { return }
        try AccessFiles.requirePrivate(loginFile, "login file")
        let lines = try CommandContext.readFile(loginFile, bytesMax: Self.loginFileBytesMax).split(
            whereSeparator: \.isNewline
        )
        let fields = lines.first?.split(separator: ":", maxSplits: 1) ?? []
        try Self.require(lines.count == 1 && fields.count == 2, "\(loginFile) must have one line: USER:PASSWORD")
        configuration.logins[side] = .init(name: String(fields[0]), password: String(fields[1]))
    }

    private static func identity(
        _ chain: String?,
        _ key: String?,
        prefix: String
    ) throws(CommandError) -> TLSIdentity? {
        try require((chain == nil) == (key == nil), "pass \(prefix)-certificate and \(prefix)-key together")
        guard let chain, let key else { return nil }
        return TLSIdentity(certificate: chain, key: key)
    }

    private static func address(
        _ text: String,
        _ flag: String,
        defaultPort: UInt16? = clientPort
    ) throws(CommandError) -> HostAndPort {
        if let address = HostAndPort(text, defaultPort: defaultPort), address.hasValidHost { return address }
        throw CommandError(.usage, "\(flag): '\(text)' is not a valid address; use HOST:PORT or [IPv6]:PORT")
    }

    private static func resolve(_ name: HostAndPort, _ flag: String) throws(CommandError) -> [Endpoint] {
        do { return try Resolver.look(up: name).get() } catch { throw CommandError(.portTaken, "\(flag): \(error)") }
    }

    private static func require(_ condition: Bool, _ message: String) throws(CommandError) {
        if !condition { throw CommandError(.usage, message) }
    }
}
