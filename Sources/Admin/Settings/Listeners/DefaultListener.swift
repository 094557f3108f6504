package import ClusterCore

/// Where clients connect by unencrypted TCP if no layer sets `client.listen`.
package enum DefaultListener: Hashable, Sendable {
    /// A unix socket or a TLS listener is set. The port would bypass its mode or its certificates.
    case closed
    case loopback
    /// All addresses, because every client must log in. A start uses `loopback` if the users file has the user `default`.
    case behindLogin
    /// All addresses: as memcached's options mean it, and in a container, whose loopback nobody else reaches.
    case everywhere

    /// The container image sets it. Unlike `HENGE_CLIENT_LISTEN`, it overrides no settings file.
    static let containerVariable = "_HENGE_CONTAINER"
    package static let port: UInt16 = 11211

    init(_ settings: NodeSettings, _ layers: SettingsLayers) {
        // Beside Henge's own settings file, an option such as -v does not make this a command line of memcached.
        let isMemcached = layers.memcachedFile != nil || (layers.file == nil && !layers.memcachedArguments.isEmpty)
        if settings.unixSocket != nil || settings.hasTLSListener {
            self = .closed
        } else if settings.isGateway {
            self = .loopback
        } else if isMemcached || layers.environment[Self.containerVariable] == "1" {
            self = .everywhere
        } else {
            self = settings.usersFile == nil ? .loopback : .behindLogin
        }
    }

    /// The value of `client.listen`.
    package var places: [HostAndPort] {
        switch self {
        case .closed: []
        case .loopback: [HostAndPort(host: "127.0.0.1", port: Self.port)]
        case .behindLogin, .everywhere: [HostAndPort(host: "0.0.0.0", port: Self.port)]
        }
    }

    /// Names the line that opens the port; nil if other hosts can be served, or are not meant to be.
    package func advice(for settings: NodeSettings) -> String? {
        guard settings.role == .node, self == .loopback || self == .closed, !settings.hasTLSListener else { return nil }
        return """
            client.listen is not set, so only this host is served: to serve other hosts, add listen = "0.0.0.0" under \
            [client] (--listen 0.0.0.0), and set client.users-file unless you trust the whole network
            """
    }
}
