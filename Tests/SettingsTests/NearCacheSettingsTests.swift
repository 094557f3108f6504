import Testing

@testable import Settings

@Suite struct NearCacheSettingsTests {
    private func gateway(limit: Int, _ flags: FlagValue...) -> SettingsLayers {
        var layers = SettingsLayers(host: HostFacts(name: "g", processors: 2, isRoot: true, memoryBytes: limit << 20))
        (layers.isGateway, layers.flags) = (true, flags + [flag("cluster.seeds", "a")])
        return layers
    }

    @Test func `the default follows the cgroup, and never keeps a gateway from starting`() throws {
        let all = [gateway(limit: 1024), gateway(limit: 128), gateway(limit: 32, flag("workers", "60"))]
        #expect(try all.map { try $0.resolve().settings.nearMemoryBytes >> 20 } == [64, 32, 0])
    }

    @Test func `local reads need the near cache`() {
        let faults = gateway(limit: 128, flag("client.local-reads", "true"), flag("store.near-memory", "0")).faults
        #expect(faults.map { $0.description.hasSuffix("raise --near-memory") } == [true])
    }

    @Test(arguments: [("auto", nil), ("AUTO", nil), ("on", true), ("false", false)] as [(String, Bool?)])
    func `local reads are on, off or automatic`(text: String, value: Bool?) throws {
        #expect(try gateway(limit: 128, flag("client.local-reads", text)).resolve().settings.readsLocally == value)
    }

    @Test(arguments: [("100K", "raise it, or set it to 0"), ("1G", "lower --near-memory")])
    func `a size that cannot work is refused`(size: String, remedy: String) {
        let faults = gateway(limit: 128, flag("store.near-memory", size)).faults
        #expect(faults.map { $0.description.hasSuffix(remedy) } == [true])
    }
}
