import AdminServer
import ArgumentParser
import ClusterCore
import Settings

/// Options of all commands that ask a node.
struct ClientOptions: ParsableArguments {
    @Option(
        name: .shortAndLong,
        help: ArgumentHelp(
            """
            the node to contact: its admin address, https://ADDR or unix:PATH; defaults to $HENGE_NODE, then to the \
            node on this machine
            """,
            valueName: "ADDR"
        )
    )
    var node: String?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "stop waiting after this long (30s, 5m, 1h); an operation that has started continues",
            valueName: "TIME"
        )
    )
    var timeout: String?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "CA certificates for verifying https:// nodes; defaults to $HENGE_CA, then to the system trust store",
            valueName: "FILE"
        ),
        completion: .file()
    )
    var ca: String?

    /// The port of the admin address where none is given.
    static let defaultPort: UInt16 = 11213

    /// The client for the node that the options select.
    func admin(in context: CommandContext) throws(CommandError) -> AdminClient {
        let token = context.environment["HENGE_TOKEN"].flatMap { $0.isEmpty ? nil : $0 }
        let user = context.environment["SUDO_USER"] ?? context.environment["USER"]
        var client = AdminClient(
            place: try place(in: context),
            authority: ca ?? context.environment["HENGE_CA"].flatMap { $0.isEmpty ? nil : $0 },
            token: token,
            user: user,
            deadline: try deadline()
        )
        let isNamed = node != nil || context.environment["HENGE_NODE"]?.isEmpty == false
        if !isNamed, case .address = client.place { client.deniedSocket = context.deniedSocket() }
        return client
    }

    private func place(in context: CommandContext) throws(CommandError) -> AdminPlace {
        let fromEnvironment = context.environment["HENGE_NODE"].flatMap { $0.isEmpty ? nil : $0 }
        if let text = node ?? fromEnvironment {
            switch AdminPlace(text, defaultPort: Self.defaultPort) {
            case .address(let address) where !address.hasValidHost, .secured(let address) where !address.hasValidHost:
                break
            case nil: break
            case let place?: return place
            }
            let source = node == nil ? "HENGE_NODE" : "--node"
            throw CommandError(
                .usage,
                """
                \(source): '\(text)' is not a valid address; use HOST, HOST:PORT, [IPv6] or [IPv6]:PORT, optionally \
                prefixed with https://, or unix:PATH
                """
            )
        }
        // Beside a node, the gateways of 'henge-gateway@.service' are reached only with -n.
        let paths = context.adminSockets()
        let others = paths.filter { !$0.hasPrefix("/run/henge/gateway-") }
        let sockets = (others.isEmpty ? paths : others).map { AdminPlace.socket(path: $0) }
        if sockets.count > 1 {
            let choice = sockets.map { "-n \($0)" }.joined(separator: " or ")
            throw CommandError(.usage, "several nodes are running on this machine; pass \(choice)")
        }
        return sockets.first ?? .address(HostAndPort(host: "127.0.0.1", port: Self.defaultPort))
    }

    /// The time when the command gives up; never without `--timeout`.
    func deadline() throws(CommandError) -> Deadline {
        guard let timeout else { return Deadline(end: nil, text: "") }
        guard let seconds = Units.seconds(timeout), (1...1_000_000).contains(seconds) else {
            throw CommandError(.usage, "--timeout: '\(timeout)' is not a duration such as 30s, 5m or 1h")
        }
        return Deadline(end: .now + .seconds(seconds), text: timeout)
    }
}

/// A time when waiting ends.
struct Deadline: Sendable {
    let end: ContinuousClock.Instant?
    let text: String

    var hasPassed: Bool { end.map { $0 <= .now } ?? false }

    /// At least 1.
    var millisecondsLeft: Int {
        guard let end else { return Int(Int32.max) }
        return max(1, Int((end - .now) / .milliseconds(1)))
    }
}

/// How a result is written.
enum OutputForm: String, ExpressibleByArgument, CaseIterable {
    case table
    case json
}
