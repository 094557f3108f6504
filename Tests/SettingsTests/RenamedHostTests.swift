import Testing

@testable import Settings

@Suite struct RenamedHostTests {
    private func layers(host: String) -> SettingsLayers {
        SettingsLayers(host: HostFacts(name: host, processors: 1, isRoot: true))
    }

    @Test func `the flags of a preflight give the next process the running name and its directory`() throws {
        let flags = try layers(host: "new").resolve().keeping(name: "old").flags
        var next = layers(host: "newer")
        try next.take(flags) { _ in "" }
        let settings = try next.resolve().resolved(on: .example).settings
        #expect(settings.name == "old" && settings.dataDirectory == "/var/lib/henge/old")
    }

    @Test func `a name from the settings is not replaced`() throws {
        var given = layers(host: "new")
        given.environment = ["HENGE_NAME": "set"]
        #expect(try given.resolve().keeping(name: "old").settings.name == "set")
    }
}
