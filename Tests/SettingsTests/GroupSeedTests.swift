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

@Test(arguments: ["127.0.0.010", "0177.0.0.1:11212", "127.0.0.0010", "127.1", "127.0.0.0x8", "0X7f000001", "10.0.0.1."])
func `a seed that a resolver reads as another number is refused`(seed: String) {
    #expect(message { _ = try resolve(flags: [flag("cluster.seeds", seed)]) }.contains("leading zeros"))
}

@Test(arguments: ["010.pool.test", "0xcache", "3f2a", "10.0.0.10"])
func `a seed may contain numbers`(seed: String) {
    #expect(HostAndPort(host: seed, port: 11212).hasValidHost)
}
