package import ArgumentParser

/// The command line of `henge bridge serve`, as given. The bridge checks the values when it starts.
package struct BridgeFlags: ParsableArguments, Sendable {
    /// The file in a bridge's data directory that holds its phase.
    package static let stateFileName = "bridge.json"

    @Option(help: help("addresses for unencrypted clients", "ADDR,…")) package var listen: String?
    @Option(help: help("the old server, by an address that will not lead to this bridge", "ADDR")) package var old:
        String
    @Option(help: help("a gateway, or a node's client address", "ADDR")) package var henge: String
    @Option(help: help("directory for the saved phase and admin.sock", "DIR"), completion: .directory)
    package var dataDir: String
    @Flag(help: "allow a start without a saved phase; pass it for the first start only") package var new = false
    @Flag(help: "keep the old server's items when the bridge starts again; for clients without failover")
    package var keepAfterCrash = false
    @Flag(help: "flush the old server whenever the bridge starts again; for clients with failover")
    package var flushAfterCrash = false

    @Option(
        help: help(
            "meta, text or binary; defaults to binary with --old-login-file, to text with --assume-ttl, else to meta",
            "NAME"
        )
    ) package var oldProtocol: String?
    @Option(help: help("lifetime of a moved item whose expiry is unknown; required for text and binary", "TIME"))
    package var assumeTtl: String?
    @Option(help: help("file with USER:PASSWORD for the old server", "FILE"), completion: .file())
    package var oldLoginFile: String?
    @Flag(help: "connect to the old server with TLS") package var oldTls = false
    @Option(
        help: help("CA certificates for --old-tls; defaults to the system trust store", "FILE"),
        completion: .file()
    )
    package var oldCa: String?
    @Option(help: help("file with USER:PASSWORD for Henge; the user needs all rights", "FILE"), completion: .file())
    package var hengeLoginFile: String?
    @Flag(help: "connect to Henge with TLS") package var hengeTls = false
    @Option(
        help: help("CA certificates for --henge-tls; defaults to the system trust store", "FILE"),
        completion: .file()
    )
    package var hengeCa: String?

    @Option(help: help("addresses for clients with TLS", "ADDR,…")) package var listenTls: String?
    @Option(help: help("certificate chain for --listen-tls (PEM)", "FILE"), completion: .file())
    package var tlsCertificate: String?
    @Option(help: help("private key for --listen-tls (PEM)", "FILE"), completion: .file()) package var tlsKey: String?
    @Option(
        help: help("file from 'henge user'; if unset, clients need the login of --old-login-file, if any", "FILE"),
        completion: .file()
    )
    package var usersFile: String?
    @Option(help: help("maximum number of client connections", "N")) package var maxConnections = 10_000
    @Option(help: help("maximum size of an item; set it like the old server's -I", "SIZE")) package var maxItemSize =
        "1M"

    @Option(help: help("address of an admin port, in addition to admin.sock", "ADDR")) package var admin: String?
    @Option(help: help("file from 'henge token', for the admin port", "FILE"), completion: .file())
    package var tokensFile: String?
    @Option(help: help("certificate chain for the admin port (PEM)", "FILE"), completion: .file())
    package var adminTlsCertificate: String?
    @Option(help: help("private key for the admin port (PEM)", "FILE"), completion: .file())
    package var adminTlsKey: String?
    @Option(help: help("address that serves only metrics and probes, without a token", "ADDR"))
    package var metricsListen: String?

    package init() {}

    private static func help(_ text: String, _ value: String) -> ArgumentHelp { ArgumentHelp(text, valueName: value) }
}
