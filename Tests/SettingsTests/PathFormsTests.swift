import Testing

@testable import Settings

@Suite struct PathFormsTests {
    private static let keys = SettingsTable.all.filter { $0.pathUse != nil }.map(\.key)

    private func layers(existing: Set<String> = []) -> SettingsLayers {
        var layers = SettingsLayers(host: HostFacts(name: "h", processors: 1, isRoot: true, home: "/home/u"))
        layers.hasFile = { existing.contains($0) }
        return layers
    }

    /// Reads a setting, together with the other settings that some paths require.
    private func read(_ key: String, _ text: String, existing: Set<String> = []) throws -> (String?, isWarned: Bool) {
        var layers = layers(existing: existing)
        layers.environment = [
            "HENGE_DISK_PATH": "/d", "HENGE_DISK_SIZE": "1G", "HENGE_ADMIN_TLS_KEY": "/k",
            "HENGE_ADMIN_TLS_CERTIFICATE": "/c",
        ]
        layers.flags = [flag(key, text)]
        let resolved = try layers.resolve()
        let shown = SettingsTable.setting(key)?.show(resolved.settings)
        return (shown?.unwrapped, resolved.warnings.contains { $0.hasPrefix("\(key): ") })
    }

    @Test(arguments: keys) func `every path setting is cleaned or refused`(key: String) throws {
        let forms = [
            ("\"/a/b\"", "/a/b"), (" '/a b' \r", "/a b"), (" /a", "/a"), ("~/a", "/home/u/a"), ("\"~\"", "/home/u"),
            ("a/b ", "a/b"), ("/a~", "/a~"),
        ]
        for (text, path) in forms { #expect(try read(key, text) == (path, false)) }
        for text in ["\"/a", "“/a”", "~bob/a", "$HOME/a", "a,b", "\"/a,/b\"", "~/a ~/b", "a # ssd", "\u{feff}/a"] {
            #expect(throws: SettingsError.self, "\(text)") { try read(key, text) }
        }
        #expect(try read(key, "/a,/b") == ("/a,/b", true))
    }

    @Test(arguments: [("data-dir", "~/a/node.json"), ("disk.path", "~/a/items"), ("admin.socket", "~/node.json")])
    func `an absolute path and one with data keep their meaning`(key: String, file: String) throws {
        #expect(try read(key, "/a ") == ("/a ", true))
        #expect(try read(key, "~/a", existing: [file]) == ("~/a", true))
    }

    @Test func `variables and the options of memcached are cleaned too`() throws {
        var layers = layers()
        layers.environment = ["HENGE_DATA_DIR": "\"/data\""]
        layers.memcachedArguments = ["-o", "ext_path=\"~/ssd/f\":1G", "-P", "~/pid"]
        let resolved = try layers.resolve()
        #expect(resolved.settings.dataDirectory == "/data" && resolved.settings.disk.file == "/home/u/ssd/f")
        #expect(resolved.pidFile == "/home/u/pid" && resolved.warnings.isEmpty)
        (layers.memcachedArguments, layers.isWritable) = (["-e", "~/memory"], { _ in true })
        #expect(try layers.resolve().settings.dataDirectory == "/home/u/memory.henge")
    }
}
