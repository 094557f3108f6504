import ClusterCore
import Testing

@testable import Settings

@Test(arguments: [
    (["pool.test"], true), (["n1-pool"], true), (["n1"], false), (["N1.shop.test"], false), (["host.test"], false),
    (["localhost"], false), (["10.0.0.1"], false), (["pool.test", "other.test"], false), ([], false),
])
func `only a single seed that is not a name of this node stands for a group`(seeds: [String], isGroup: Bool) {
    var settings = NodeSettings.example
    settings.seeds = seeds.map { HostAndPort(host: $0, port: 11212) }
    #expect(settings.hasGroupSeed(hostName: "host") == isGroup)
}
