import ArgumentParser
import ClusterCore
import Foundation
import Settings
import TestSupport
import Testing

@testable import HengeCommands

// Serialized, because in parallel these tests occupy all threads while other tests wait for responses.
@Suite(.serialized) struct ServeTests {
    /// The long flags of a command, as the argument parser reports them.
    private func longFlags(of command: any ParsableCommand.Type) throws -> Set<String> {
        struct Dump: Decodable {
            struct Command: Decodable { var arguments: [Argument]? }
            struct Argument: Decodable { var names: [Name]? }
            struct Name: Decodable {
                var kind: String
                var name: String
            }
            var command: Command
        }
        let dump = try JSONDecoder().decode(Dump.self, from: Data(command._dumpHelp().utf8))
        let names = (dump.command.arguments ?? []).flatMap { $0.names ?? [] }
        return Set(names.filter { $0.kind == "long" }.map { "--" + $0.name }).subtracting(["--help"])
    }

    private static let ofNodes = SettingsTable.all.filter { $0.key != "cluster.gateway-key-file" }

    @Test func `the flags of gateway are those of its table`() throws {
        let flags = SettingsTable.gateway.map(\.flag) + ["--config"] + Self.followedByGateways.keys
        #expect(try longFlags(of: GatewayCommand.self) == Set(flags))
    }

    private static let followedByGateways = [
        "--cache-aside": "a:", "--cache-aside-wait": "1s", "--cache-aside-window": "1s",
        "--cache-aside-observe": "a:", "--cache-aside-except": "a:", "--cache-aside-hold-off": "1s",
        "--cache-aside-no-wait": "a:",
        "--replicas": "2", "--partition": "safe", "--fence-delay": "1s", "--cas-bits": "32",
        "--sessions": "login:", "--reserve": "sessions=10%", "--after-outage": "keep",
    ]

    @Test func `a gateway that is given the cluster's settings says that it follows them`() async {
        for (flag, value) in Self.followedByGateways {
            let recorder = Recorder()
            await run("gateway --seeds 10.0.0.1 \(flag) \(value)", recorder.context(), expecting: 2)
            #expect(recorder.complaints.contains("follows the cluster"), "\(recorder.complaints)")
        }
    }

    @Test func `the flags of serve and config print are those of the table`() throws {
        let table = Set(Self.ofNodes.map(\.flag)).union(["--config", "--memcached-config"])
        #expect(try longFlags(of: Serve.self) == table)
        #expect(try longFlags(of: Config.Print.self) == table.union(["--node", "--timeout", "--ca"]))
    }

    private static let values: [String: String] = [
        "name": "n7", "data-dir": "/tmp/n7", "workers": "5", "zone": "r2", "weight": "2.5",
        "client.listen": "10.0.0.7", "client.max-connections": "77",
        "client.listen-tls": "10.0.0.7 --tls-certificate c.pem --tls-key k.pem", "client.tls-certificate": "c.pem",
        "client.tls-key": "k.pem", "client.tls-client-ca": "ca.pem", "client.tls-minimum": "1.3",
        "client.unix-socket": "/run/henge.sock", "client.unix-mode": "0770", "client.users-file": "/etc/users",
        "client.unix-group": "www-data",
        "client.idle-timeout": "5m", "client.read-timeout": "150ms", "client.write-timeout": "150ms",
        "cluster.name": "prod", "cluster.key-file": "/etc/key", "cluster.gateways-file": "/etc/gateways",
        "cluster.max-gateway-links": "9",
        "cluster.insecure": "", "witness": "", "cluster.gossip": "tcp",
        "cluster.listen": "10.0.0.7", "cluster.advertise": "10.0.0.8", "cluster.seeds": "a,b",
        "cluster.replicas": "2", "cluster.partition": "safe", "cluster.reads": "nearest", "cluster.clock": "trusted",
        "cluster.fence-delay": "2s", "store.buffer-memory": "32M", "cluster.rebalance-rate": "50M",
        "cluster.forget-after": "1h",
        "cluster.fill-delay": "5s", "cluster.finalize-delay": "2h", "store.memory": "1GiB",
        "store.max-item-size": "2M", "stop.on-stop": "none", "admin.listen": "[::1]", "log.level": "debug",
        "client.backlog": "77", "client.listings": "node", "cluster.cas-bits": "32",
        "client.disable-flush-all": "", "client.disable-watch": "", "admin.hide-keys": "",
        "store.compression": "lz4", "store.save-on-stop": "", "store.saved-lifetime": "10m", "stop.delay": "5s",
        "admin.socket": "/run/a.sock", "admin.tokens-file": "/etc/tokens", "admin.metrics-listen": "0.0.0.0:9",
        "admin.insecure": "", "admin.tls-certificate": "c.pem --admin-tls-key k.pem",
        "admin.tls-key": "k.pem --admin-tls-certificate c.pem", "admin.prefix-separator": "/",
        "cache-aside.prefixes": "user:", "cache-aside.wait": "50ms", "cache-aside.window": "1m",
        "cache-aside.max-open-misses": "2000", "sessions.prefixes": "login:", "cluster.after-outage": "keep",
        "disk.path": "/ssd --disk-size 1G", "disk.size": "1G --disk-path /ssd", "disk.min-item": "1K",
        "disk.read-timeout": "100ms", "disk.write-budget": "1T", "cluster.quarantine": "false",
        "store.reserve": "sessions=10%", "cache-aside.no-wait": "page:",
        "cache-aside.observe": "*", "cache-aside.except": "lock:", "cache-aside.hold-off": "2s",
        "cluster.gateway-key-file": "/etc/web.key", "store.near-memory": "8M", "store.near-min-item": "100",
        "client.local-reads": "", "client.local-reads-after": "2s", "cluster.max-local-keys": "0",
    ]

    @Test func `every flag of a gateway sets its own setting`() async throws {
        let usual = Recorder()
        await run("gateway --seeds 10.0.0.1", usual.context(), expecting: 0)
        let defaults = try #require(usual.started)
        for setting in SettingsTable.gateway {
            let (recorder, value) = (Recorder(), try #require(Self.values[setting.key]))
            await run("gateway --seeds 10.0.0.1 \(setting.flag) \(value)", recorder.context(), expecting: 0)
            let started = try #require(recorder.started, "\(recorder.complaints)")
            #expect(setting.show(started) != setting.show(defaults), "\(setting.key)")
        }
    }

    @Test func `the help of serve opens with an example and eight options with their defaults`() async throws {
        let help = Henge.helpMessage(for: Serve.self, columns: 1000)
        let example = try #require(help.split(separator: "\n").prefix(4).first { $0.hasPrefix("  henge serve ") })
        await run(String(example.dropFirst("  henge ".count)), Recorder().context(), expecting: 0)
        let groups = help.components(separatedBy: "\n\n").drop { !$0.hasPrefix("USAGE:") }.dropFirst()
        let titles: [String] = groups.map { group in String(group.prefix { $0 != ":" }) }
        #expect(titles.starts(with: Setting.Group.allCases.map { $0.rawValue.uppercased() }))
        let common = try #require(groups.first).components(separatedBy: "\n  --").dropFirst()
        #expect(common.count == 8 && common.allSatisfy { $0.contains("(default: ") })
        #expect(common.contains { $0.hasPrefix("memory ") && $0.hasSuffix("(default: 64MiB)") })
    }

    @Test(arguments: ofNodes.map { ($0.key, $0.flag) })
    func `every flag sets its own setting`(_ key: String, _ flag: String) async throws {
        let value = try #require(Self.values[key])
        let recorder = Recorder()
        await run("config print \(flag) \(value)", recorder.context(), expecting: 0)
        let lines = recorder.output.split(separator: "\n").filter { $0.hasSuffix("  # \(flag)") }
        let lastKey = try #require(SettingsTable.setting(key)).lastKey
        #expect(lines.count == 1 && lines[0].hasPrefix("\(lastKey) = "), "\(recorder.output)")
    }

    @Test func `serve starts a node with what was given`() async throws {
        let recorder = Recorder()
        let code = await run(
            "serve --seeds 10.0.0.1,10.0.0.2 --config n.toml",
            recorder.context(environment: ["HENGE_CLUSTER_REPLICAS": "2"], files: ["n.toml": "name = \"n4\""])
        )
        #expect(code == 0 && recorder.complaints.isEmpty)
        let settings = try #require(recorder.started)
        #expect(settings.name == "n4" && settings.replicas == 2 && settings.seeds.count == 2)
    }

    @Test func `memcached's short flags set the equivalent settings`() async throws {
        let recorder = Recorder()
        let code = await run("serve -l 127.0.0.1,10.0.0.1:5 -p 11300 -m 128 -c 50 -t 3 -I 2m -vv", recorder.context())
        #expect(code == 0, "\(recorder.complaints)")
        let settings = try #require(recorder.started)
        #expect(settings.clientListen.map(\.description) == ["127.0.0.1:11300", "10.0.0.1:5"])
        #expect(settings.memoryBytes == 128 << 20 && settings.maxConnections == 50 && settings.workers == 3)
        #expect(settings.itemBytesMax == 2 << 20 && settings.logLevel == .trace)
    }

    @Test func `memcached's flags may be joined with their values`() async throws {
        let recorder = Recorder()
        await run("serve -p11300 -m64 -t3 -v", recorder.context(), expecting: 0)
        let settings = try #require(recorder.started)
        #expect(settings.clientListen.map(\.description) == ["0.0.0.0:11300"])
        #expect(settings.memoryBytes == 64 << 20 && settings.workers == 3 && settings.logLevel == .debug)
    }

    @Test(arguments: [
        ("serve --replica 2", "Unknown … '--replica' … '--replicas'"),
        ("serve --replicas 9", "--replicas … '9' … 0 to 4"),
        ("serve --config none.toml", "none.toml: no such file"),
        ("serve -p x", "-p … 'x' … port"),
        ("serve -l 1.2.3.4 --listen 1.2.3.4", "--listen … -l … same"),
        ("serve -m x", "-m … 'x' … size"),
        ("serve -v --log-level info", "--log-level … -v"),
        ("sreve", "unknown command … 'sreve' … 'serve'"),
        ("statsu", "'statsu' … 'status'"),
        ("xyzzy", "'xyzzy' … 'henge help'"),
        ("start", "'start' … 'serve'"),
        ("stop", "'stop' … SIGTERM"),
        ("user create a", "'create' … 'add'"),
        ("serve --join a", "'--join' … '--seeds'"),
        ("gateway --join=a", "'--join' … '--seeds'"),
        ("serve --host a", "'--host' … '--listen'"),
        ("status --host a", "'--host' … '--node'"),
        ("serve --data_dir a", "'--data_dir' … '--data-dir'"),
        ("serve --tenant a", "'--tenant' … '--listen TENANT=PORT'"),
        ("serve --secure", "'--secure' … 'henge help serve'"),
        ("serve -c henge.toml", "-c … number … 'henge.toml' … --config"),
        ("serve -f henge.toml", "-f … number … 'henge.toml' … --config"),
        ("gateway -c henge.toml", "'-c' … '--config'"),
        ("serve henge.toml", "'henge.toml' … --config"),
        ("serve --seeds a b", "'b' … --seeds … commas"),
        ("-n a status", "'-n' … after 'status'"),
        ("user add a --password secret", "'--password' … prompt"),
        ("user add a secret", "'user add' … password … prompt"),
        ("drain", "Missing … argument"),
        ("status --timeout 3x", "--timeout … '3x' … duration"),
        ("status -n a/b", "--node … 'a/b'"),
        ("status -o yaml", "yaml"),
    ])
    func `wrong usage is one line and exit code 2`(_ line: String, _ parts: String) async {
        let recorder = Recorder()
        await run(line, recorder.context(), expecting: 2)
        expect(recorder.complaints, mentions: parts)
        #expect(recorder.complaints.hasPrefix("henge: ") && recorder.complaints.count(where: \.isNewline) == 1)
        #expect(recorder.output.isEmpty && recorder.started == nil)
    }

    @Test func `a failed start prints its error and exits with its code`() async {
        let recorder = Recorder()
        let failure = CommandError(.usage, "cannot listen on 0.0.0.0:11211: Address already in use")
        await run("serve", recorder.context(failure: failure), expecting: 2)
        #expect(recorder.complaints == "henge: cannot listen on 0.0.0.0:11211: Address already in use\n")
    }

    @Test func `config check reports every error of a file`() async {
        let file = """
            nmae = "a"
            [cluster]
            replicas = 9
            partition = "safe"
            [admin]
            listen = "0.0.0.0"
            """
        let recorder = Recorder()
        await run("config check n.toml", recorder.context(files: ["n.toml": file]), expecting: 2)
        let lines = recorder.complaints.split(separator: "\n")
        #expect(lines.count == 3, "\(lines)")
        let starts = ["henge: n.toml:1:1: unknown key 'nmae'", "henge: n.toml:3:1: ", "henge: admin.listen"]
        for (line, start) in zip(lines, starts) {
            #expect(line.hasPrefix(start), "\(line)")
        }
        let missing = Recorder()
        let key = ["n.toml": "[cluster]\nkey-file = \"/none\""]
        await run("config check n.toml", missing.context(files: key), expecting: 2)
        #expect(missing.complaints == "henge: cluster.key-file: file not found: /none\n")
        await run("config check n.toml", Recorder().context(files: ["n.toml": "[cluster]"]), expecting: 0)
    }

    @Test func `config check warns about seeds that do not resolve`() async {
        let recorder = Recorder()
        var context = recorder.context(files: ["n.toml": "[cluster]\nseeds = [\"n2\", \"n3\"]"])
        context.resolves = { $0 != "n3" }
        await run("config check n.toml", context, expecting: 0)
        expect(recorder.complaints, mentions: "warning … cluster.seeds … 'n3' … resolve")
        #expect(!recorder.complaints.contains("n2"))
    }

    @Test func `config print shows the settings of a running node`() async throws {
        try await serving(ScriptedNode([cluster("n1", [])])) { address, _ in
            let recorder = Recorder()
            await run("config print -n \(address)", recorder.context(), expecting: 0)
            #expect(recorder.output == "cluster.replicas = 2  # --replicas\n")
        }
    }

    @Test func `an unprotected admin port beyond loopback needs --admin-insecure`() async {
        let recorder = Recorder()
        await run("serve --admin 10.0.0.1", recorder.context(), expecting: 2)
        expect(recorder.complaints, mentions: "admin.listen … 10.0.0.1:11213 … loopback")
        await run("serve --admin 10.0.0.1 --admin-insecure", Recorder().context(), expecting: 0)
        await run("serve --metrics-listen 10.0.0.1:9100", Recorder().context(), expecting: 0)
    }

    @Test func `help, version and sample go to standard output`() async {
        for (line, text) in [
            ("--help", "SUBCOMMANDS"), ("serve --help", "--seeds"), ("version", "henge 9.9 (commit unknown)\n"),
            ("--version", "henge 9.9 (commit unknown)\n"),
            ("config sample", "#replicas = 1"), ("help drain", "--detach"),
        ] {
            let recorder = Recorder()
            await run(line, recorder.context(), expecting: 0)
            #expect(recorder.output.contains(text) && recorder.complaints.isEmpty, "\(line): \(recorder.output)")
        }
    }
}
