private import ClusterCore

extension NodeSettings {
    /// Whether the only seed is a name that several machines may share: any name but this node's own or its host's.
    package func hasGroupSeed(hostName: String) -> Bool {
        guard seeds.count == 1, IPAddress(seeds[0].host) == nil else { return false }
        let seed = seeds[0].host.lowercased()
        let own = [name, hostName, advertise, clusterListen.host, "localhost"].compactMap { $0?.lowercased() }
        return !own.contains { seed == $0 || seed.hasPrefix($0 + ".") }
    }
}
