import ClusterCore
import Glibc
import HengeCommands
import Reactor
package import Settings

/// Decides whether a node with memcached's options has the default ports and directory, or its `InstanceDefaults`.
package struct DefaultPorts {
    package private(set) var resolved: ResolvedSettings
    /// The sockets that were bound to find out, by name. They stay open, so that only one of two instances that start at
    /// the same time gets the defaults.
    package private(set) var sockets: [String: Int32] = [:]

    /// For a start: binds the default ports, or finds one of them in use.
    package init(claiming given: ResolvedSettings) throws {
        resolved = given
        for (key, usual, _) in given.spareDefaults?.ports ?? [] {
            // Without a cluster key, the cluster port is on loopback.
            let loopback = try Endpoint(resolving: HostAndPort(host: "127.0.0.1", port: usual.port))
            let place: Listeners.ListenAddress = key == "admin.listen" ? .admin(usual) : .tcp(loopback)
            guard let descriptor = try place.bind(mayBeInUse: true) else {
                for descriptor in sockets.values { Socket.close(descriptor) }
                (resolved, sockets) = (try given.asSecondInstance(), [:])
                return
            }
            sockets[place.name] = descriptor
        }
    }

    /// For a hot restart: keeps the choice of the running process.
    ///
    /// - Parameter running: the names of its sockets.
    package init(keeping given: ResolvedSettings, running: [String]) throws(SettingsError) {
        let ports = given.spareDefaults?.ports ?? []
        let isSecond =
            !ports.isEmpty && ports.allSatisfy { port in running.contains { $0.hasSuffix(":\(port.derived)") } }
        resolved = isSecond ? try given.asSecondInstance() : given
    }

    /// What a start would choose, or has chosen. It binds nothing, which would mislead an instance that is starting.
    init(predicting given: ResolvedSettings, listening: Set<UInt16>) throws(SettingsError) {
        let (ports, settings) = (given.spareDefaults?.ports ?? [], given.settings)
        let isRunning =
            settings.clientAddresses.first.map { listening.contains($0.place.port) }
            ?? settings.unixSocket.map { access($0, F_OK) == 0 } ?? false
        let isSecond = ports.contains { listening.contains(isRunning ? $0.derived : $0.usual.port) }
        resolved = isSecond ? try given.asSecondInstance() : given
    }
}
