import Testing

@testable import Settings

@Suite struct SettingsTextTests {
    private static let plain = """
        name = "a \\"b\\"\\u0009é"
        weight = 1.5

        [cluster]
        seeds = ["x", "y"]
        replicas = 2

        [admin]
        hide-keys = true

        """

    @Test(arguments: [
        plain,
        """
        admin = { hide-keys = true }
        "cluster" . 'replicas' = 0x2
        cluster.seeds = [
          'x', # [note]
          \"""y\""",
        ]
        weight = 15e-1
        name = '''
        a "b"\té'''
        """,
    ])
    func `every form of TOML is written in the plain one`(_ text: String) throws {
        let file = try SettingsFile(name: "a", text: text)
        #expect(file.text == Self.plain)
        #expect(file.isEquivalent(to: try SettingsFile(name: "b", text: Self.plain)))
    }

    @Test func `a new value replaces the old one or goes into its section, and the marker stays`() throws {
        var file = try SettingsFile(name: "a", text: "cluster.replicas = 1\n\(SettingsFile.applyOnChangeLine)\n")
        file.set("cluster.replicas", to: .integer(2))
        file.set("name", to: .string("n"))
        #expect(file.text == "\(SettingsFile.applyOnChangeLine)\nname = \"n\"\n\n[cluster]\nreplicas = 2\n")
    }

    @Test(arguments: ["name = 'b'", "", "name = 'a'\nnmae = 1", "name = {}"])
    func `another value or an unknown key is a difference`(_ text: String) throws {
        let file = try SettingsFile(name: "a", text: "name = 'a'")
        #expect(!file.isEquivalent(to: try SettingsFile(name: "b", text: text)))
    }
}
