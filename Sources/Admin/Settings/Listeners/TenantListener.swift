import Accounts
package import ClusterCore

/// A listener whose clients belong to a tenant without a login: an element `TENANT=ADDR` of `client.listen` or
/// `client.listen-tls`.
package struct TenantListener: Hashable, Sendable {
    package enum Place: Hashable, Sendable {
        /// Unencrypted TCP.
        case open(HostAndPort)
        case secured(HostAndPort)
        /// A unix socket.
        case local(path: String)
    }

    /// The most such listeners in each of the two settings.
    package static let countMax = 64

    package let tenant: String
    package let place: Place

    /// Returns nil if the element names no tenant. An address without a host is on loopback.
    init?(_ element: String, isSecured: Bool, defaultPort: UInt16) throws(SettingsError) {
        guard let equals = element.firstIndex(of: "=") else { return nil }
        tenant = String(element[..<equals])
        guard Users.isName(tenant) else {
            throw SettingsError("'\(element)' does not begin with a tenant's name: use \(Users.nameRule)")
        }
        var text = String(element[equals...].dropFirst())
        if text.hasPrefix("unix:/") { text.removeFirst("unix:".count) }
        if text.hasPrefix("/") {
            guard !isSecured else { throw SettingsError("'\(element)': a unix socket has no TLS: use client.listen") }
            place = .local(path: text)
            return
        }
        if text.allSatisfy(\.isNumber) { text = ":" + text }
        if text.hasPrefix(":"), !text.hasPrefix("::") { text = "127.0.0.1" + text }
        guard let address = try? SettingValue.text(text).asPlace(defaultPort: defaultPort) else {
            throw SettingsError(
                "'\(element)' is not TENANT=PORT, TENANT=HOST:PORT or TENANT=/PATH, without spaces: write \(tenant)=11301"
            )
        }
        place = isSecured ? .secured(address) : .open(address)
    }

    package var isSecured: Bool { if case .secured = place { true } else { false } }

    /// Nil for a unix socket.
    var address: HostAndPort? {
        switch place {
        case .open(let address), .secured(let address): address
        case .local: nil
        }
    }

    /// Nil for TCP.
    package var path: String? { if case .local(let path) = place { path } else { nil } }
}

extension TenantListener: CustomStringConvertible {
    /// The element of the setting.
    package var description: String { "\(tenant)=\(address?.description ?? path ?? "")" }
}

extension NodeSettings {
    /// Follows the path of a tenant's socket in that of its inspection socket.
    package static let inspectionSuffix = ".inspect"

    /// Where those who can reach a tenant's socket at a gateway run `henge key` and `henge app watch`.
    package var inspectionSockets: [(tenant: String, path: String)] {
        guard isGateway else { return [] }
        var sockets: [(tenant: String, path: String)] = []
        for listener in tenantListeners {
            guard let path = listener.path.map({ $0 + Self.inspectionSuffix }) else { continue }
            if path.utf8.count <= Self.socketPathBytesMax { sockets.append((listener.tenant, path)) }
        }
        return sockets
    }
}
