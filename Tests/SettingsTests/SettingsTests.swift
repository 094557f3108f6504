import ClusterCore
import TestSupport
import Testing

@testable import Settings

let host = HostFacts(name: "host1", processors: 3, isRoot: true)

func resolve(
    file: String? = nil,
    environment: [String: String] = [:],
    flags: [FlagValue] = [],
    host: HostFacts = host
) throws(SettingsError) -> ResolvedSettings {
    var layers = SettingsLayers(host: host)
    if let file { layers.file = try SettingsFile(name: "n1.toml", text: file) }
    layers.environment = environment
    layers.flags = flags
    return try layers.resolve()
}

func flag(_ key: String, _ text: String) -> FlagValue {
    FlagValue(key: key, flag: SettingsTable.setting(key)?.flag ?? "", text: text)
}

func message(_ body: () throws -> Void) -> String {
    do {
        try body()
        return ""
    } catch {
        return "\(error)"
    }
}

/// A value for every setting that differs from its default, as text and as TOML.
private let others: [(key: String, text: String, toml: String)] = [
    ("name", "n7", "\"n7\""), ("data-dir", "/tmp/n7", "\"/tmp/n7\""), ("workers", "5", "5"), ("zone", "r2", "\"r2\""),
    ("weight", "2.125", "2.125"), ("witness", "true", "true"),
    ("client.listen", "10.0.0.7,[::1]:99", "[\"10.0.0.7\", \"[::1]:99\"]"),
    ("client.max-connections", "77", "77"), ("client.idle-timeout", "5m", "\"5m\""),
    ("client.read-timeout", "150ms", "\"150ms\""),
    ("client.write-timeout", "150ms", "\"150ms\""),
    ("cluster.name", "prod", "\"prod\""), ("cluster.key-file", "/etc/key", "\"/etc/key\""),
    ("cluster.gateways-file", "/etc/gateways", "\"/etc/gateways\""), ("cluster.max-gateway-links", "9", "9"),
    ("cluster.gateway-key-file", "/etc/web.key", "\"/etc/web.key\""),
    ("cluster.insecure", "true", "true"), ("cluster.gossip", "tcp", "\"tcp\""),
    ("cluster.listen", "10.0.0.7", "\"10.0.0.7\""), ("cluster.advertise", "10.0.0.8", "\"10.0.0.8\""),
    ("cluster.seeds", "a,b:5", "[\"a\", \"b:5\"]"), ("cluster.replicas", "2", "2"),
    ("cluster.partition", "safe", "\"safe\""), ("cluster.fill-delay", "2m", "\"2m\""),
    ("cluster.forget-after", "90m", "\"90m\""),
    ("cluster.finalize-delay", "48h", "\"48h\""), ("cluster.fence-delay", "1500ms", "\"1500ms\""),
    ("cluster.clock", "untrusted", "\"untrusted\""),
    ("cluster.reads", "nearest", "\"nearest\""), ("client.listen-tls", "10.0.0.7", "\"10.0.0.7\""),
    ("client.tls-certificate", "c.pem", "\"c.pem\""), ("client.tls-key", "k.pem", "\"k.pem\""),
    ("client.tls-client-ca", "ca.pem", "\"ca.pem\""), ("client.tls-minimum", "1.3", "\"1.3\""),
    ("client.unix-socket", "/run/henge.sock", "\"/run/henge.sock\""), ("client.unix-mode", "0770", "\"0770\""),
    ("client.unix-group", "www-data", "\"www-data\""),
    ("client.users-file", "/etc/henge/users", "\"/etc/henge/users\""),
    ("store.memory", "1GiB", "\"1GiB\""), ("store.max-item-size", "2M", "\"2M\""),
    ("store.buffer-memory", "32M", "\"32M\""), ("cluster.rebalance-rate", "50M", "\"50M\""),
    ("store.save-on-stop", "true", "true"), ("store.saved-lifetime", "10m", "\"10m\""),
    ("store.compression", "lz4", "\"lz4\""),
    ("stop.on-stop", "drain", "\"drain\""), ("stop.delay", "5s", "\"5s\""),
    ("admin.listen", "[::1]", "\"[::1]\""), ("log.level", "debug", "\"debug\""),
    ("admin.socket", "/run/a.sock", "\"/run/a.sock\""), ("admin.tokens-file", "/etc/tokens", "\"/etc/tokens\""),
    ("admin.metrics-listen", "10.0.0.7:9100", "\"10.0.0.7:9100\""), ("admin.insecure", "true", "true"),
    ("client.backlog", "77", "77"), ("client.listings", "node", "\"node\""), ("cluster.cas-bits", "32", "32"),
    ("client.disable-flush-all", "true", "true"), ("admin.hide-keys", "true", "true"),
    ("admin.prefix-separator", "/", "\"/\""), ("client.disable-watch", "true", "true"),
    ("admin.tls-certificate", "a.pem", "\"a.pem\""), ("admin.tls-key", "b.pem", "\"b.pem\""),
    ("store.reserve", "sessions=10%", "[\"sessions=10%\"]"), ("cache-aside.no-wait", "page:", "[\"page:\"]"),
    ("sessions.prefixes", "login:", "[\"login:\"]"), ("cluster.after-outage", "keep", "\"keep\""),
    ("cache-aside.prefixes", "user:,page:", "[\"user:\", \"page:\"]"), ("cache-aside.wait", "0", "0"),
    ("cache-aside.window", "1m", "\"1m\""), ("cache-aside.max-open-misses", "2000", "2000"),
    ("disk.path", "/ssd", "\"/ssd\""), ("disk.size", "2G", "\"2G\""), ("disk.min-item", "1024", "1024"),
    ("disk.read-timeout", "100ms", "\"100ms\""), ("disk.write-budget", "1T", "\"1T\""),
    ("cache-aside.observe", "*", "[\"*\"]"), ("cache-aside.except", "lock:", "[\"lock:\"]"),
    ("cache-aside.hold-off", "2s", "\"2s\""), ("cluster.quarantine", "false", "false"),
    ("store.near-memory", "8M", "\"8M\""), ("store.near-min-item", "100", "100"),
    ("client.local-reads", "true", "true"), ("client.local-reads-after", "2s", "\"2s\""),
    ("cluster.max-local-keys", "0", "0"),
]

private func expectOthers(_ settings: NodeSettings) {
    #expect(settings.gatewaysFile == "/etc/gateways" && settings.gatewayKeyFile == "/etc/web.key")
    #expect(settings.name == "n7")
    #expect(settings.dataDirectory == "/tmp/n7")
    #expect(settings.workers == 5)
    #expect(settings.zone == "r2")
    #expect(settings.weightThousandths == 2125 && settings.isWitness)
    #expect(settings.clientListen.map(\.description) == ["10.0.0.7:11211", "[::1]:99"])
    #expect(settings.maxConnections == 77)
    #expect(settings.idleTimeoutSeconds == 300)
    #expect(settings.readTimeoutMilliseconds == 150)
    #expect(settings.writeTimeoutMilliseconds == 150)
    #expect(settings.clusterName == "prod")
    #expect(settings.clusterKeyFile == "/etc/key" && settings.isInsecure && settings.gossip == .tcp)
    #expect(settings.clusterListen.description == "10.0.0.7:11212")
    #expect(settings.advertise == "10.0.0.8")
    #expect(settings.seeds.map(\.description) == ["a:11212", "b:5"])
    #expect(settings.replicas == 2)
    #expect(settings.partition == .safe && settings.reads == .nearest && settings.clock == .untrusted)
    #expect(settings.sessions.prefixes == ["login:"] && settings.afterOutage == .keep)
    #expect(settings.reservations.text == "sessions=10%")
    #expect(settings.fenceDelayMilliseconds == 1500)
    #expect(settings.rereplicationDelaySeconds == 120)
    #expect(settings.forgetAfterSeconds == 90 * 60)
    #expect(settings.finalizeDelaySeconds == 48 * 3600)
    #expect(settings.memoryBytes == 1 << 30)
    #expect(settings.itemBytesMax == 2 << 20)
    #expect(settings.onStop == .drain && settings.stopDelaySeconds == 5)
    #expect(settings.savesOnStop && settings.savedLifetimeSeconds == 600)
    #expect(settings.adminListen.description == "[::1]:11213" && settings.isAdminInsecure)
    #expect(settings.adminSocket == "/run/a.sock" && settings.tokensFile == "/etc/tokens")
    #expect(settings.metricsListen?.description == "10.0.0.7:9100")
    #expect(settings.backlog == 77 && settings.listings == .node && settings.casBits == .short)
    #expect(settings.disablesFlush && settings.disablesWatch && settings.hidesKeys)
    #expect(settings.logLevel == .debug)
    #expect(
        settings.cacheAside
            == .init(
                prefixes: ["page:", "user:"],
                waitMilliseconds: 0,
                windowMilliseconds: 60_000,
                holdOffMilliseconds: 2000,
                exceptions: ["lock:"],
                observed: ["*"],
                noWaitPrefixes: ["page:"]
            )
    )
    #expect(settings.openMissesMax == 2000 && !settings.quarantines)
    #expect(settings.disk.file == "/ssd/items" && settings.disk.sizeBytes == 2 << 30)
    #expect(settings.disk.itemBytesMin == 1024 && settings.disk.readTimeoutMilliseconds == 100)
    #expect(settings.disk.writeBudgetBytes == 1 << 40)
}

@Suite struct LayerTests {
    @Test func `the defaults are those of the documentation`() throws {
        let settings = try resolve().settings
        #expect(settings.name == "host1")
        #expect(settings.dataDirectory == "/var/lib/henge/host1")
        #expect(settings.clientListen == [HostAndPort(host: "127.0.0.1", port: 11211)])
        #expect(settings.clusterListen == HostAndPort(host: "0.0.0.0", port: 11212))
        #expect(settings.adminListen == HostAndPort(host: "127.0.0.1", port: 11213))
        #expect(settings.advertise == nil && settings.seeds.isEmpty && settings.clusterName == "henge")
        #expect(settings.clusterKeyFile == nil && !settings.isInsecure && settings.gossip == .udp)
        #expect(settings.replicas == 1 && settings.memoryBytes == 67_108_864 && settings.workers == 3)
        #expect(settings.itemBytesMax == 1_048_576 && settings.maxConnections == 1024)
        #expect(settings.partition == .auto && settings.zone.isEmpty && settings.weightThousandths == 1000)
        #expect(!settings.isWitness && settings.fenceDelayMilliseconds == 600)
        #expect(settings.rereplicationDelaySeconds == 30 && settings.onStop == .handOff && settings.logLevel == .info)
    }

    @Test func `the table of other values names every setting`() {
        #expect(others.map(\.key).sorted() == SettingsTable.all.map(\.key).sorted())
        #expect(Set(SettingsTable.all.map(\.flag)).count == SettingsTable.all.count)
        #expect(Set(SettingsTable.all.map(\.environmentName)).count == SettingsTable.all.count)
    }

    @Test func `every setting can be set by flag`() throws {
        let resolved = try resolve(flags: others.map { flag($0.key, $0.text) })
        expectOthers(resolved.settings)
        for setting in SettingsTable.all { #expect(resolved.origin(of: setting) == .flag(setting.flag)) }
    }

    @Test func `every setting can be set by environment`() throws {
        var environment: [String: String] = [:]
        for other in others { environment[try #require(SettingsTable.setting(other.key)).environmentName] = other.text }
        let resolved = try resolve(environment: environment)
        expectOthers(resolved.settings)
        for setting in SettingsTable.all {
            #expect(resolved.origin(of: setting) == .environment(setting.environmentName))
        }
    }

    @Test func `every setting can be set by file`() throws {
        let text = SettingsDocument.render { setting in
            "\(setting.lastKey) = \(others.first { $0.key == setting.key }?.toml ?? "")"
        }
        let resolved = try resolve(file: text)
        expectOthers(resolved.settings)
        for (index, line) in text.split(separator: "\n", omittingEmptySubsequences: false).enumerated()
        where line.contains(" = ") {
            let place = SettingOrigin.file("n1.toml:\(index + 1):1")
            #expect(SettingsTable.all.contains { resolved.origin(of: $0) == place }, "no setting is from \(place)")
        }
    }

    @Test func `flags come before the environment before the file before defaults`() throws {
        let file = "[cluster]\nreplicas = 2\nname = \"file\"\n[store]\nmemory = 33554432\n"
        let environment = ["HENGE_CLUSTER_REPLICAS": "3", "HENGE_CLUSTER_NAME": "environment", "HOME": "/root"]
        let resolved = try resolve(file: file, environment: environment, flags: [flag("cluster.replicas", "4")])
        #expect(resolved.settings.replicas == 4)
        #expect(resolved.settings.clusterName == "environment")
        #expect(resolved.settings.memoryBytes == 32 << 20)
        let origins = ["cluster.replicas", "cluster.name", "store.memory", "zone"].compactMap(SettingsTable.setting)
            .map { resolved.origin(of: $0).description }
        #expect(origins == ["--replicas", "HENGE_CLUSTER_NAME", "n1.toml:5:1", "default"])
    }

    @Test func `the data directory follows the name unless it is given`() throws {
        #expect(try resolve(flags: [flag("name", "n2")]).settings.dataDirectory == "/var/lib/henge/n2")
        var user = HostFacts(name: "h", processors: 1, isRoot: false, home: "/home/ann")
        #expect(try resolve(host: user).settings.dataDirectory == "/home/ann/.local/state/henge/h")
        user.stateHome = "/home/ann/state"
        #expect(try resolve(host: user).settings.dataDirectory == "/home/ann/state/henge/h")
        user.stateDirectory = "/var/lib/private/a:/var/lib/private/b"
        #expect(try resolve(host: user).settings.dataDirectory == "/var/lib/private/a")
        #expect(try resolve(file: "data-dir = \"/d\"", host: user).settings.dataDirectory == "/d")
    }

    @Test func `an empty variable counts as not set, and a service link as no setting`() throws {
        let environment = [
            "HENGE_CLUSTER_SEEDS": "", "HENGE_NODE": "10.0.0.1", "HENGE_SERVICE_HOST": "10.3.0.1",
            "HENGE_PORT": "tcp://10.3.0.1:11211", "HENGE_PORT_11211_TCP_ADDR": "10.3.0.1",
        ]
        #expect(try resolve(environment: environment).settings.seeds.isEmpty)
    }

    @Test func `a client port replaces the port of every client listener`() throws {
        var layers = SettingsLayers(host: host)
        layers.file = try SettingsFile(name: "f", text: "[client]\nlisten = [\"10.0.0.1\", \"10.0.0.2:9\"]")
        layers.memcachedArguments = ["-p", "11300"]
        #expect(try layers.resolve().settings.clientListen.map(\.description) == ["10.0.0.1:11300", "10.0.0.2:11300"])
    }
}

@Suite struct MessageTests {
    @Test(arguments: [
        ("\n\n  [cluster]\n  replica = 1", "n1.toml:4:3: … unknown … 'replica' … [cluster] … 'replicas'"),
        ("nam = \"x\"", "n1.toml:1:1: … unknown … 'nam' … 'name'"),
        ("[cluster]\nmemory = 5", "n1.toml:2:1: … 'memory' … [cluster] … 'memory' … [store]"),
        ("replicas = 5", "n1.toml:1:1: … 'replicas' … 'replicas' … [cluster]"),
        ("[clustre]\nreplicas = 5", "n1.toml:1:1: … 'clustre' … [cluster]"),
        ("[store]\nxyzzy-plugh = 5", "n1.toml:2:1: … unknown … 'xyzzy-plugh' … [store]"),
        ("cluster.replica = 1", "n1.toml:1:1: … 'replica' … [cluster] … 'replicas'"),
        ("cluster = 3", "n1.toml:1:1: … 'cluster' … section … [cluster]"),
        ("store = {memry = 3}", "n1.toml: unknown … 'memry' … [store] … 'memory'"),
        ("a\0b = 3", "n1.toml: … TOML … NUL"),
        ("[cluster]\nreplicas = 9", "n1.toml:2:1: cluster.replicas: 9 … 0 to 4"),
        ("[cluster]\nreplicas = \"one\"", "n1.toml:2:1: cluster.replicas: \"one\" … 0 to 4"),
        ("name = 5", "n1.toml:1:1: name: 5 … string"),
        ("name = true", "n1.toml:1:1: name: true … string"),
        ("[client]\nlisten = [1]", "n1.toml:2:1: client.listen: … list of strings"),
        ("[store]\nmemory = \"64X\"", "n1.toml:2:1: store.memory: \"64X\" … size … 64M"),
        ("[store]\nmemory = 64", "n1.toml:2:1: store.memory: 64 … 8MiB to 64TiB"),
        ("weight = 0.0001", "n1.toml:1:1: weight: 0.0001 … 0.001 to 100.0 … three decimals"),
        ("[stop]\non-stop = \"handover\"", "n1.toml:2:1: stop.on-stop: \"handover\" … hand-over, drain, none"),
    ])
    func `an error in a file names its position and cause`(_ text: String, _ parts: String) {
        expect(message { _ = try resolve(file: text) }, mentions: parts)
    }

    @Test func `a key that resembles no setting gets no suggestion`() {
        #expect(message { _ = try resolve(file: "[store]\nxyzzy-plugh = 5") }.hasSuffix("[store]"))
    }

    @Test func `invalid TOML is reported with line and column`() {
        let text = message { _ = try resolve(file: "name = \"a\"\n[cluster\n") }
        #expect(text.hasPrefix("n1.toml:2:") && !text.contains("\n"), "\(text)")
    }

    @Test(arguments: [
        ("HENGE_CLUSTER_REPLICA", "HENGE_CLUSTER_REPLICAS"), ("HENGE_SEEDS", "HENGE_CLUSTER_SEEDS"),
        ("HENGE_CLIENT_PORT", nil), ("HENGE_SEED", "HENGE_CLUSTER_SEEDS"), ("HENGE_TOKN", "HENGE_TOKEN"),
        ("HENGE_USERS_FILE", "HENGE_CLIENT_USERS_FILE"),
    ])
    func `an unknown variable that resembles a setting is an error`(_ name: String, _ suggestion: String?) {
        let parts = ["unknown", name, suggestion].compactMap { $0 }.joined(separator: " … ")
        expect(message { _ = try resolve(environment: [name: "1"]) }, mentions: parts)
    }

    @Test(arguments: ["HENGE_VERSION", "HENGE_HOME", "HENGE_IMAGE", "HENGE_TAG", "HENGE_", "HENGE_XYZZYPLUGHFROTZ"])
    func `any other unknown variable gets a warning`(_ name: String) throws {
        let warnings = try resolve(environment: [name: "1"]).warnings
        expect(warnings, mention: ["\(name) … ignored"])
    }

    @Test(arguments: [
        ("[store]\nmemory = 1G # more later\n", "memory = \"1G\""), ("name = n1\r\nzone = \"a\"", "name = \"n1\""),
        ("[cluster]\r\nseeds = [10.0.0.1, b]\r\n", "seeds = [\"10.0.0.1\", \"b\"]"),
        ("[client]\nunix-mode = 0770", "unix-mode = \"0770\""), ("workers = 1\nworkers = 2", nil),
    ])
    func `a value without its quotes is shown with them`(_ text: String, _ line: String?) {
        let error = message { _ = try resolve(file: text) }
        #expect(line.map { error.hasSuffix("needs quotes: write \($0)") } ?? !error.contains("quotes"), "\(error)")
    }

    @Test(arguments: [
        ("shop=11301", "shop=127.0.0.1:11301"), ("shop=:11301", "shop=127.0.0.1:11301"),
        ("shop=*", "shop=0.0.0.0:11211"), ("shop=[::1]:5", "shop=[::1]:5"), ("shop=unix:/a=b", "shop=/a=b"),
        ("blog=5,none,shop=6,shop=6", "shop=127.0.0.1:6"),
    ])
    func `a tenant's listener is on loopback unless it has an address`(_ text: String, _ shown: String) throws {
        let settings = try resolve(environment: ["HENGE_CLIENT_LISTEN": text]).settings
        #expect(SettingsTable.setting("client.listen")?.show(settings) == "[\"\(shown)\"]")
        #expect(settings.clientListen.isEmpty)
    }

    @Test(arguments: [
        ("listen = \"=5\"", "a tenant's name"), ("listen = \"-=5\"", "a tenant's name"),
        ("listen = \"shop = 5\"", "a tenant's name"), ("listen = \"shop=\"", "TENANT=PORT"),
        ("listen = \"shop=0\"", "TENANT=PORT"), ("listen = \"shop=70000\"", "TENANT=PORT"),
        ("listen = \"shop=a/b\"", "TENANT=PORT"), ("listen = \"shop=5,blog=5\"", "share a port"),
        ("listen = \"0.0.0.0,shop=11211\"", "share a port"),
        ("listen-tls = \"shop=5\"", "needs client.tls-certificate"),
        ("listen-tls = \"shop=/a\"", "has no TLS"), ("unix-socket = \"shop=/a\"", "in client.listen"),
        ("listen = \"" + (1...65).map { "shop=\($0)" }.joined(separator: ",") + "\"", "the limit is 64"),
    ])
    func `a wrong listener of a tenant is refused`(_ line: String, _ expected: String) {
        let error = message { _ = try resolve(file: "[client]\n" + line) }
        #expect(error.contains(expected), "\(error)")
    }

    @Test func `an invalid value is reported with its flag or variable`() {
        expect(
            message { _ = try resolve(flags: [flag("cluster.replicas", "x")]) },
            mentions: "--replicas: 'x' … 0 to 4"
        )
        expect(
            message { _ = try resolve(environment: ["HENGE_CLUSTER_FILL_DELAY": "2d"]) },
            mentions: "HENGE_CLUSTER_FILL_DELAY: '2d' … duration … 0 to 86400"
        )
        let twice = [flag("workers", "2"), FlagValue(key: "workers", flag: "-t", text: "3")]
        expect(message { _ = try resolve(flags: twice) }, mentions: "--workers … -t … same")
    }

    @Test(arguments: [
        ([("name", "a/b")], "name 'a/b'"), ([("name", "")], "name ''"), ([("name", ".x")], "name '.x'"),
        ([("cluster.name", "")], "cluster name"), ([("client.listen", "none")], "no client listener"),
        ([("client.listen-tls", "h")], "needs client.tls-certificate"),
        (
            [("store.memory", "8M"), ("store.max-item-size", "5M")],
            "max-item-size 5MiB … half … 8MiB"
        ),
        (
            [("client.listen", "127.0.0.1:11212")],
            "client.listen 127.0.0.1:11212 … cluster.listen 0.0.0.0:11212 … share"
        ),
        ([("cluster.advertise", "0.0.0.0")], "advertise 0.0.0.0 … wildcard"),
        ([("cluster.advertise", "a b")], "advertise 'a b' … host name"),
        ([("cluster.advertise", "10.0.0.1:5")], "advertise '10.0.0.1:5' … host name"),
        (
            [("cluster.advertise", "127.0.0.1"), ("cluster.seeds", "10.0.0.1")],
            "loopback … seed 10.0.0.1:11212"
        ),
        ([("cluster.listen", "127.0.0.1"), ("cluster.seeds", "::1,db1")], "loopback … seed db1:11212"),
        ([("cluster.advertise", "localhost"), ("cluster.seeds", "db1")], "loopback … seed db1:11212"),
        ([("cluster.advertise", "169.254.3.1"), ("cluster.seeds", "db1")], "link-local address"),
        ([("cluster.advertise", "fe80::1"), ("cluster.seeds", "db1")], "link-local address"),
    ])
    func `contradictions are named`(_ values: [(String, String)], _ parts: String) {
        expect(message { _ = try resolve(flags: values.map { flag($0.0, $0.1) }) }, mentions: parts)
    }

    @Test func `valid combinations of addresses are accepted`() throws {
        _ = try resolve(flags: [
            flag("cluster.listen", "127.0.0.1"), flag("cluster.seeds", "127.0.0.1:5,localhost,[::1]"),
        ])
        _ = try resolve(flags: [flag("client.listen", "0.0.0.0:11211,[::]:11211")])
        _ = try resolve(flags: [flag("cluster.seeds", "10.0.0.1")])
        _ = try resolve(flags: [flag("cluster.advertise", "fd00::1"), flag("cluster.seeds", "db1")])
        #expect(try resolve().settings.warnings.isEmpty)
        _ = try resolve(flags: [flag("admin.listen", "0.0.0.0"), flag("admin.insecure", "true")])
    }

    @Test func `shards leave room for two of the largest items`() throws {
        var settings = NodeSettings(host: host)
        #expect(settings.shardCount == 4)
        settings.memoryBytes = 8 << 20
        #expect(settings.shardCount == 1)
        settings.memoryBytes = 1 << 30
        #expect(settings.shardCount == 12)
        settings.itemBytesMax = 128 << 20
        #expect(settings.shardCount == 4)
        try settings.validate()
    }
}

@Suite struct DocumentTests {
    @Test func `the sample without its comment signs is the defaults`() throws {
        let sampleHost = HostFacts(name: "n1", processors: 4, isRoot: true)
        let sample = SettingsDocument.sample(host: sampleHost)
        let text = sample.split(separator: "\n").map { line in
            line.hasPrefix("#") && !line.hasPrefix("# ") ? String(line.dropFirst()) : String(line)
        }.joined(separator: "\n")
        let resolved = try resolve(file: text, host: sampleHost)
        #expect(resolved.settings == NodeSettings(host: sampleHost))
        for setting in SettingsTable.all {
            #expect(resolved.origin(of: setting) != .builtIn, "\(setting.key) is not in the sample")
        }
        #expect(try resolve(file: sample).settings == NodeSettings(host: host))
        #expect(sample.split(separator: "\n").allSatisfy { $0.count <= 100 }, "comments are wrapped")
    }

    @Test func `printed settings read back unchanged`() throws {
        let settings = try resolve(flags: others.map { flag($0.key, $0.text) }).printed()
        #expect(settings.contains("replicas = 2  # --replicas\n"))
        expectOthers(try resolve(file: settings).settings)
        let odd = try resolve(flags: [flag("zone", "a\"b\\c é"), flag("name", "n")])
        #expect(try resolve(file: odd.printed()).settings == odd.settings)
    }

    @Test(arguments: [
        ("zone = [}", "n1.toml:1:9: expected a value, found '}'"),
        ("a = [1, # }\n }]", "n1.toml:2:2: expected a value, found '}'"),
        ("[\u{2028}cluster]", "n1.toml:1:1: expected a section name"),
        ("[\rcluster]", "n1.toml:1:1: expected a section name"),
        ("zone = 'a' \u{85}", "n1.toml:1:12: character U+85 is only allowed in strings"),
        ("a = [\n[1]]\n[\nb]", "n1.toml:3:1: expected a section name"),
        ("zone = \"\"\"\n[}\"\"\"\" [}", "n1.toml:2:9: expected a value, found '}'"),
    ])
    func `input that would crash the TOML library is an error`(_ text: String, _ start: String) {
        let found = message { _ = try resolve(file: text) }
        #expect(found.hasPrefix(start), "\(found)")
    }

    @Test(arguments: [#"zone = "[} \" é""#, "zone = '[}é\\' # é [}", "zone = '''\n[}'''\r\n"])
    func `strings and comments may hold anything`(_ text: String) throws {
        #expect(try !resolve(file: text).settings.zone.isEmpty)
    }

    @Test func `damaged files are errors and never traps`() throws {
        let seed: UInt64 = 0x5e77
        var random = Xoshiro256(seed: seed)
        let sample = Array(try resolve(flags: others.map { flag($0.key, $0.text) }).printed().utf8)
        for _ in 0..<300 {
            var bytes = sample
            for _ in 0..<Int.random(in: 1...6, using: &random) {
                let index = Int.random(in: 0..<bytes.count, using: &random)
                switch Int.random(in: 0..<3, using: &random) {
                case 0: bytes[index] = UInt8.random(in: 1...126, using: &random)
                case 1: bytes.remove(at: index)
                default: bytes.insert(UInt8(ascii: "\""), at: index)
                }
            }
            let text = message { _ = try resolve(file: String(decoding: bytes, as: UTF8.self)) }
            #expect(!text.contains("\n"), "seed \(seed): \(text)")
        }
    }
}

@Suite struct UnitTests {
    @Test(arguments: [
        ("0", 0), ("64", 64), ("1k", 1024), ("64M", 67_108_864), ("64MiB", 67_108_864), ("64mb", 67_108_864),
        ("1GiB", 1_073_741_824), ("2T", 2_199_023_255_552), ("7b", 7),
    ])
    func `sizes`(_ text: String, _ bytes: Int) {
        #expect(Units.bytes(text) == bytes)
        #expect(Units.bytes(Units.text(bytes: bytes)) == bytes)
    }

    @Test(arguments: ["", "M", "-1", "1.5", "1,5M", "1.M", "1MM", "9999999999999T", "99999999999999999999", "+1", "٣"])
    func `malformed sizes and durations are rejected`(_ text: String) {
        #expect(Units.bytes(text) == nil)
        #expect(Units.seconds(text) == nil)
    }

    @Test(arguments: ["599ms", "11s", "2", "700", "0.5s", "1m", "-1s", "ms", "99999999999999999999s"])
    func `a fence delay needs a unit and must be in range`(_ text: String) {
        let error = message { _ = try resolve(flags: [flag("cluster.fence-delay", text)]) }
        expect(error, mentions: "duration … 600ms to 10s")
    }

    @Test func `a rebalance rate is 0 or at least a mebibyte`() {
        let errors = ["0", "1MiB", "50"].map { text in
            message { _ = try resolve(flags: [flag("cluster.rebalance-rate", text)]) }
        }
        #expect(errors.map { $0.contains("a size from") } == [false, false, true])
    }

    @Test func `times and decimals`() {
        #expect(Units.seconds("30") == 30 && Units.seconds("30s") == 30 && Units.seconds("5m") == 300)
        #expect(Units.seconds("2h") == 7200 && Units.seconds("2w") == nil)
        #expect(Units.decimal(thousandths: 1000) == "1.0" && Units.decimal(thousandths: 1) == "0.001")
        #expect(Units.decimal(thousandths: 12_340) == "12.34" && Units.decimal(thousandths: 50) == "0.05")
    }

    @Test func `the distance of two words is that of the plain recursion`() {
        func plain(_ a: ArraySlice<UInt8>, _ b: ArraySlice<UInt8>) -> Int {
            guard let x = a.last, let y = b.last else { return max(a.count, b.count) }
            let (restA, restB) = (a.dropLast(), b.dropLast())
            var best = min(plain(restA, restB) + (x == y ? 0 : 1), plain(restA, b) + 1, plain(a, restB) + 1)
            if let u = restA.last, let v = restB.last, x == v, y == u {
                best = min(best, plain(restA.dropLast(), restB.dropLast()) + 1)
            }
            return best
        }
        let seed: UInt64 = 11
        var random = Xoshiro256(seed: seed)
        func word() -> [UInt8] {
            (0..<Int.random(in: 0...5, using: &random)).map { _ in UInt8.random(in: 97...99, using: &random) }
        }
        for _ in 0..<200 {
            let (a, b) = (word(), word())
            #expect(Spelling.distance(a, b) == plain(a[...], b[...]), "seed \(seed): \(a) \(b)")
        }
    }
}

@Suite struct ReadAgainTests {
    private func resolved(_ text: String) throws -> ResolvedSettings {
        var layers = SettingsLayers(host: HostFacts(name: "n1", processors: 2, isRoot: true))
        layers.file = try SettingsFile(name: "n1.toml", text: text)
        layers.flags = [FlagValue(key: "client.idle-timeout", flag: "--idle-timeout", text: "9s")]
        return try layers.resolve()
    }

    @Test func `levels, limits and delays change at once, the rest waits, and flags stay`() throws {
        var running = try resolved("[store]\nmemory = \"64MiB\"\n")
        let file = """
            zone = "r2"
            [client]
            max-connections = 5
            idle-timeout = "7s"
            [cluster]
            fill-delay = "8s"
            [store]
            memory = "1GiB"
            [log]
            level = "debug"
            """
        let newer = try running.readAgain { path in
            #expect(path == "n1.toml")
            return file
        }
        let (taken, waiting) = running.takeLive(from: newer)
        #expect(taken == ["client.max-connections", "cluster.fill-delay", "log.level"])
        #expect(waiting == ["zone", "store.memory"])
        let settings = running.settings
        #expect(settings.maxConnections == 5 && settings.rereplicationDelaySeconds == 8 && settings.logLevel == .debug)
        #expect(settings.idleTimeoutSeconds == 9 && settings.memoryBytes == 64 << 20 && settings.zone.isEmpty)
        // A second reload reports the pending settings again, but not those already applied.
        let again = running.takeLive(from: newer)
        #expect(again.taken.isEmpty && again.waiting == ["zone", "store.memory"])
    }

    @Test func `replicas, partition and the fence and finalize delays are reloaded`() throws {
        var running = try resolved("")
        #expect(running.settings.finalizeDelaySeconds == 24 * 3600)
        let newer = try running.readAgain { _ in
            "[cluster]\nreplicas = 2\npartition = \"safe\"\nfinalize-delay = \"90s\"\nfence-delay = \"10s\"\n"
        }
        let (taken, waiting) = running.takeLive(from: newer)
        #expect(
            taken.sorted() == [
                "cluster.fence-delay", "cluster.finalize-delay", "cluster.partition", "cluster.replicas",
            ]
        )
        #expect(waiting.isEmpty)
        let settings = running.settings
        #expect(settings.replicas == 2 && settings.partition == .safe && settings.finalizeDelaySeconds == 90)
        #expect(settings.fenceDelayMilliseconds == 10_000)
    }

    @Test func `a file that cannot be used is an error with its place`() throws {
        let running = try resolved("")
        #expect(throws: SettingsError("n1.toml:1:1: unknown key 'zoen'; did you mean 'zone'?")) {
            try running.readAgain { _ in "zoen = \"a\"" }
        }
    }
}
