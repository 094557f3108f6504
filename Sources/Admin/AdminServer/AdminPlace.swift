package import ClusterCore

/// Where the admin port of a node is.
package enum AdminPlace: Hashable, Sendable {
    case address(HostAndPort)
    /// By TLS.
    case secured(HostAndPort)
    /// A socket on this host: whoever may write to its file may do everything.
    case socket(path: String)

    private static let scheme = "unix:"
    private static let openScheme = "http://"
    private static let securedScheme = "https://"

    /// Parses `unix:PATH`, and what `HostAndPort` does, alone or after `http://` or `https://`.
    package init?(_ text: String, defaultPort: UInt16?) {
        if text.hasPrefix(Self.scheme) {
            let path = String(text.dropFirst(Self.scheme.count))
            if path.isEmpty { return nil }
            self = .socket(path: path)
        } else if text.hasPrefix(Self.securedScheme) {
            guard let address = HostAndPort(Self.place(text, Self.securedScheme), defaultPort: defaultPort) else {
                return nil
            }
            self = .secured(address)
        } else {
            let rest = text.hasPrefix(Self.openScheme) ? Self.place(text, Self.openScheme) : text
            guard let address = HostAndPort(rest, defaultPort: defaultPort) else { return nil }
            self = .address(address)
        }
    }

    /// The part of a URL after its scheme, without a trailing slash.
    private static func place(_ text: String, _ scheme: String) -> String {
        let rest = text.dropFirst(scheme.count)
        return String(rest.hasSuffix("/") ? rest.dropLast() : rest)
    }
}

extension AdminPlace: CustomStringConvertible {
    package var description: String {
        switch self {
        case .address(let address): address.description
        case .secured(let address): Self.securedScheme + address.description
        case .socket(let path): Self.scheme + path
        }
    }
}
