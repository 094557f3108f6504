import ClusterCore
import HengeCommands
import Reactor

/// The node of a bundle that this machine runs.
struct LocalNode {
    /// As it was given to `henge init`, or to `--node` in a group.
    let host: String
    /// Its name in the cluster.
    let name: String

    /// Nil if this machine is none of the nodes. In a group, its node then takes the host's name at each start, so that an
    /// image with the installed files suits any machine.
    ///
    /// - Parameters:
    ///   - given: the value of `--node`.
    ///   - previous: the host of the previous run.
    init?(of manifest: SetupBundle.Manifest, given: String?, previous: String?, hostName: String) throws {
        let nodes = manifest.nodes ?? []
        func isAdmitted(_ host: String) -> Bool { manifest.group != nil || nodes.contains(host) }
        let chosen = try given.map(Names.host)
        if let chosen, !isAdmitted(chosen) {
            throw CommandError(
                .usage,
                "--node: the bundle has no node \(chosen); it has \(nodes.joined(separator: ", "))"
            )
        }
        let kept = previous.flatMap { isAdmitted($0) ? $0 : nil }
        let found = try chosen ?? kept ?? Self.find(among: nodes, hostName: hostName)
        guard let found else { return nil }
        let isShortNameTaken = nodes.prefix { $0 != found }.contains { Self.shortName($0) == Self.shortName(found) }
        (host, name) = (found, isShortNameTaken ? String(found.prefix(63)) : Self.shortName(found))
    }

    private static func find(among nodes: [String], hostName: String) throws -> String? {
        let named = nodes.filter { shortName($0) == hostName.lowercased() }
        let found = named.count == 1 ? named : nodes.filter(isLocal)
        guard found.count <= 1 else {
            throw CommandError(
                .usage,
                "several nodes of the bundle are on this machine: pass --node with one of \(found.joined(separator: ", "))"
            )
        }
        return found.first
    }

    /// A host name up to its first dot, or an address.
    private static func shortName(_ host: String) -> String {
        String(IPAddress(host) == nil ? host.prefix { $0 != "." } : host.replacing(":", with: "_")[...])
    }

    /// A process can listen only on an address of its own machine.
    private static func isLocal(_ host: String) -> Bool {
        let endpoints = (try? Resolver.look(up: HostAndPort(host: host, port: 0)).get()) ?? []
        return endpoints.contains { (try? Socket.listen(on: $0)).map(Socket.close) != nil }
    }
}
