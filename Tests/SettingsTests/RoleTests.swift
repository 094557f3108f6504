import TestSupport
import Testing

@testable import Settings

@Suite struct RoleTests {
    @Test func `a node warns about a gateway's setting, with its place`() throws {
        let resolved = try resolve(file: "[cluster]\ngateway-key-file = \"/k\"")
        expect(resolved.warnings.first, mentions: "n1.toml:2:1: cluster.gateway-key-file … gateways … ignores")
        let inherited = try resolve(environment: ["HENGE_CLUSTER_GATEWAY_KEY_FILE": "/k"])
        expect(
            inherited.warnings.first,
            mentions: "HENGE_CLUSTER_GATEWAY_KEY_FILE: cluster.gateway-key-file … gateways … ignores"
        )
    }

    @Test func `a witness that shares the nodes' file names what it ignores in one line`() throws {
        let file = "weight = 2\nzone = \"a\"\n[cluster]\nreplicas = 2\n[store]\nmemory = \"32M\""
        #expect(try resolve(file: file).warnings == [])
        #expect(try resolve(flags: [flag("witness", "true")]).warnings == [])
        let warnings = try resolve(file: file, flags: [flag("witness", "true")]).warnings
        expect(warnings, mention: ["witness … weight, store.memory"])
        #expect(!warnings.contains { $0.contains("zone") || $0.contains("replicas") })
    }

    @Test func `a witness needs none of the files for clients`() throws {
        let file = """
            [client]
            listen-tls = "0.0.0.0"
            tls-certificate = "/c.pem"
            tls-key = "/k.pem"
            users-file = "/users"
            """
        #expect(try resolve(file: file).settings.files.count == 3)
        let witness = try resolve(file: file, flags: [flag("witness", "true")]).settings
        #expect(witness.files.isEmpty && witness.reducedToWitness.tlsCertificate == nil)
    }

    @Test func `a derived default is no reason to warn`() {
        #expect(UnusedSettings(by: .witness, origins: ["workers": .derived(from: "-m")]).warnings == [])
    }

    @Test func `the declarations do not contradict themselves`() {
        for setting in SettingsTable.all {
            if setting.scope == .adopted {
                #expect(setting.reload == .value && setting.roles == [.node, .witness], "\(setting.key)")
            }
            if setting.reload == .fileContents { #expect(setting.field.inputFile != nil, "\(setting.key)") }
            // A flag without a value cannot turn a setting off.
            if setting.valueName.isEmpty {
                #expect(["false", "\"auto\""].contains(setting.show(.example)), "\(setting.key)")
            }
            #expect(setting.roles.contains(.node) || setting.roles == [.gateway], "\(setting.key)")
        }
    }
}
