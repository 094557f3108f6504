package import ClusterCore

/// What this node's certificate covers. Auto-discovery gives each member a host under which a TLS client can verify it.
///
/// The members' certificates are not known here. They are taken to be the same as this one, or made by the same pattern.
package struct CertificateNames: Sendable {
    private let names: [String]
    private let addresses: [IPAddress]
    private let own: (name: String, address: IPAddress)
    /// The only seed, if the certificate covers it.
    private let group: String?

    /// - Parameter subjects: the certificate's DNS names, wildcards and IP addresses.
    package init(subjects: [String], own: (name: String, address: IPAddress), seeds: [HostAndPort]) {
        // Other characters would break the list's format.
        let names = subjects.filter { name in
            IPAddress(name) == nil && !name.isEmpty && name.utf8.allSatisfy { (33...122).contains($0) }
        }.map { $0.lowercased() }
        (self.names, addresses, self.own) = (
            names, subjects.compactMap { IPAddress($0) }, (own.name.lowercased(), own.address)
        )
        let seed = seeds.count == 1 ? seeds[0].host.lowercased() : ""
        group = names.contains(seed) || names.contains("*" + seed.drop { $0 != "." }) ? seed : nil
    }

    /// - Parameter members: the name of the member at each place. A place without one is this node's.
    func hosts(of places: [Endpoint], names members: [Endpoint: String]) -> [String] {
        let known = places.map { members[$0]?.lowercased() ?? own.name }
        let common = names.first { name in
            !name.hasPrefix("*") && name != "localhost" && !known.contains { Self.isName(name, of: $0) }
        }
        return zip(known, places).map { host(of: $0, at: $1.address, common: common) ?? $1.address.description }
    }

    /// Nil if the address is the best choice.
    ///
    /// - Parameter common: a name that belongs to no member.
    private func host(of member: String, at address: IPAddress, common: String?) -> String? {
        if addresses.contains(address) { return nil }
        if let name = names.first(where: { Self.isName($0, of: member) }) ?? group { return name }
        // Each node then has a certificate for its own address.
        if addresses.contains(own.address) { return nil }
        if let wildcard = names.first(where: { $0.hasPrefix("*.") }) {
            return String(member.prefix { $0 != "." } + wildcard.dropFirst())
        }
        return common ?? names.first { Self.isName($0, of: own.name) }.map { member + $0.dropFirst(own.name.count) }
    }

    private static func isName(_ name: String, of member: String) -> Bool {
        name == member || name.hasPrefix(member + ".")
    }
}
