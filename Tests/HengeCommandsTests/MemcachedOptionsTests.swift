import ClusterCore
import Settings
import TestSupport
import Testing

@testable import HengeCommands

/// The settings of `henge serve`, whose arguments are separated by `|`.
private func started(_ line: String, isRoot: Bool = false, conf: String = "") async -> (NodeSettings?, String) {
    let recorder = Recorder()
    var context = recorder.context(files: ["m.conf": conf])
    context.host.isRoot = isRoot
    _ = await HengeProgram.run(["serve"] + line.split(separator: "|").map(String.init), in: context)
    return (recorder.started, recorder.complaints)
}

@Suite(.serialized) struct MemcachedOptionsTests {
    @Test(arguments: [
        ("--seeds|a|--seeds|b|--seeds=c", "--seeds|a,b,c"),
        ("-l|127.0.0.1|-l|::1|-p|11311", "--listen|127.0.0.1:11311,[::1]:11311"),
        ("-l|127.0.0.1, 10.0.0.1|-p|11311", "--listen|127.0.0.1:11311,10.0.0.1:11311"),
        ("--listen=1.2.3.4|--port=5", "--listen|1.2.3.4:5"), ("-p|5|--listen|a:6|--listen|b", "--listen|a:6,b:5"),
        ("-l|a;b:6|-p|5", "--listen|a:5,b:6"), ("--listen=a;b", "--listen|a,b"), ("-l|mtls:5", "--listen|mtls:5"),
        ("-l|proto[ascii]:tag[one]:a,proto[negotiating]:[::1]:5", "--listen|a,[::1]:5"),
        ("--listen=tag[one]:a", "--listen|a"), ("--napi-ids=2|--napi_ids|2|-t|2", "--listen|*|--workers|2"),
        (
            "--enable-ssl|--listen=mtls:a;notls:b|-o|ssl_chain_cert=c,ssl_ca_cert=ca",
            "--listen|b|--listen-tls|a:11211|--tls-certificate|c|--tls-key|c|--tls-client-ca|ca"
        ),
        (
            "-Z|-l|mtls:a,b|-o|ssl_chain_cert=c,ssl_ca_cert=ca,ssl_verify_mode=3",
            "--listen|none|--listen-tls|a:11211,b:11211|--tls-certificate|c|--tls-key|c|--tls-client-ca|ca"
        ),
        (
            "-Z|-l|btls:a|-o|ssl_chain_cert=c,ssl_ca_cert=ca,ssl_verify_mode=2",
            "--listen|none|--listen-tls|a:11211|--tls-certificate|c|--tls-key|c"
        ),
        (
            "-Z|--listen=a|-o|ssl_chain_cert=c,ssl_ca_cert=ca,ssl_verify_mode=1",
            "--listen|none|--listen-tls|a:11211|--tls-certificate|c|--tls-key|c"
        ),
        ("-l|*", "--listen|0.0.0.0"), ("-t 3|-m=32", "--listen|*|--workers|3|--memory|32M"),
        (
            "--port=5|--memory-limit|100|--conn-limit=9|--threads=1",
            "--listen|:5|--memory|100M|--max-connections|9|--workers|1"
        ),
        ("-p|11211|-u|memcached|-m|64|-c|1024|-l|127.0.0.1,::1", "--listen|127.0.0.1,::1"),
        ("-s|/s|-a|0770|-p|5", "--unix-socket|/s|--unix-mode|770|--listen|none"),
        ("-p|0|--unix-socket|/s", "--unix-socket|/s|--listen|none"),
        ("-FWX|-b|5", "--listen|*|--disable-flush-all|--disable-watch|--listings|none|--backlog|5"),
        ("-rkL|-vvv|-D/", "--listen|*|--log-level|trace|--prefix-separator|/"),
        ("-e|/tmp/memory", "--listen|*|--save-on-stop"),
        ("-o|modern,idle_timeout=9|-o hashpower=20", "--listen|*|--idle-timeout|9"),
        (
            "-Z|-o|ssl_chain_cert=c,ssl_ca_cert=ca,ssl_min_version=3",
            "--listen|none|--listen-tls|:11211|--tls-certificate|c|--tls-key|c|--tls-minimum|1.3"
        ),
        (
            "-Z|-l|h,notls:127.0.0.1:5|-o|ssl_chain_cert=c,ssl_key=k,ssl_ca_cert=ca,ssl_verify_mode=2",
            "--listen|127.0.0.1:5|--listen-tls|h:11211|--tls-certificate|c|--tls-key|k|--tls-client-ca|ca"
        ),
    ])
    func `options mean what Henge's flags mean`(_ options: String, _ flags: String) async {
        let ((found, complaints), (wanted, _)) = (await started(options), await started(flags))
        #expect(found != nil && found == wanted, "\(complaints)")
    }

    @Test(arguments: [
        ("-d", "systemd"), ("-U|11211", "TCP only"), ("-M", "evicts"),
        ("-S", "--users-file"), ("--auth-file=f", "--users-file"),
        ("-o|ext_path=/f", "FILE:SIZE"), ("-o|proxy_config=p", "--seeds"), ("-o|drop_privileges", "systemd"),
        ("-o|ssl_ciphers=HIGH", "--tls-minimum"), ("-o|ssl_verify_mode=4", "use 0, or 2"),
        ("-l|proto[proxy]:a", "--seeds"), ("-l|proto[udp]:a", "use ascii"), ("-l|btls:a", "needs -Z"),
        ("-Z|-l|mtls:a", "needs -o ssl_ca_cert"), ("-Z|-l|mtls:a,b|-o|ssl_ca_cert=ca", "mtls: for all"),
        ("-Z|-l|btls:a,b|-o|ssl_ca_cert=ca,ssl_verify_mode=2", "mtls: for all"),
        ("-o|ssl_min_version=1", "1.2, 1.3"), ("-o|ssl_keyformat=2", "PEM"), ("-o|modren", "not a word"),
        ("-I|256m", "128MiB"), ("-m", "needs a value"), ("-l|11311", "is a number"),
    ])
    func `an unsupported option is refused with the remedy`(_ options: String, _ remedy: String) async {
        let (settings, complaints) = await started(options, isRoot: true)
        #expect(settings == nil && complaints.contains(remedy), "\(complaints)")
    }

    @Test(arguments: [
        ("-p|11212", "21212 31212 host1@11212"), ("-p|11213", "21213 31213 host1@11213"),
        ("-l|localhost|-p|11213", "21213 31213 host1@localhost-11213"),
        ("-l|h:60000,h:11212", "50000 40000 host1@h-60000"),
        ("-p|11212|--admin|127.0.0.1:9|--data-dir|/d", "21212 9 d"), ("-p|11213|--seeds|a", "11212 31213 host1"),
        ("-p|22122", "11212 11213 host1"), ("-l|10.0.0.1|-p|11213", "11212 11213 host1"),
        ("-p|11212|--cluster|:9", "9 11213 host1"),
    ])
    func `only a collision moves the other ports and the directory`(_ options: String, _ wanted: String) async throws {
        let settings = try #require(await started(options).0)
        let directory = settings.dataDirectory.split(separator: "/").last ?? ""
        #expect("\(settings.clusterListen.port) \(settings.adminListen.port) \(directory)" == wanted)
    }

    @Test(arguments: [
        ("-e /v/m", "", "/v/m.henge"),
        ("-e /v/m", "/v/m.henge /data", "/v/m.henge"), ("-e /v/m", "/data", "/data"),
        ("-e /v/m --data-dir /d", "/v/m.henge", "/d"), ("-e /read-only/m", "", "/data"),
        ("-e /v/" + String(repeating: "m", count: 100), "", "/data"),
    ])
    func `only a new node keeps its directory beside the memory file`(
        _ options: String,
        _ nodes: String,
        _ wanted: String
    ) async {
        let recorder = Recorder()
        var context = recorder.context(environment: ["HENGE_DATA_DIR": "/data"])
        context.hasFile = { path in nodes.split(separator: " ").contains { path == "\($0)/node.json" } }
        context.isWritable = { $0 == "/v/" }
        await run("serve \(options)", context, expecting: 0)
        #expect(recorder.started?.dataDirectory == wanted)
        #expect(recorder.complaints.contains("SIGUSR1 does not stop") == (wanted != "/v/m.henge"))
    }

    @Test(arguments: [
        ("-m 128", "2 8 48"), ("-m 128 -t 4", "4 8 58"), ("-m 512", "8 32 17"),
        ("-m 512 --buffer-memory 64M", "8 64 49"),
        ("-m 1024", "16 64 0"), ("-m 64", "4 64 0"), ("-m 128 --seeds a", "2 8 64"),
        ("-m 128 --seeds a -I 64m", "1 8 48"), ("--memory 128M", "2 8 64"),
    ])
    func `a limit of 1.2 times the memory shrinks the workers, the buffers and the store's share`(
        _ options: String,
        _ wanted: String
    ) async throws {
        let recorder = Recorder()
        var context = recorder.context()
        context.host.processors = 32
        let megabytes = try #require(Int(options.split(separator: " ")[1].prefix(while: \.isNumber)))
        context.host.memoryBytes = (megabytes << 20) * 6 / 5
        await run("serve \(options)", context, expecting: 0)
        let settings = try #require(recorder.started)
        #expect("\(settings.workers) \(settings.bufferBytes >> 20) \(settings.withheldBytes >> 20)" == wanted)
    }

    @Test(arguments: [(Int.max >> 20, 0), (218, 0), (200, 18), (154, 48), (140, 48)])
    func `-m withholds only what the memory limit requires`(limit: Int, withheld: Int) async {
        let recorder = Recorder()
        var context = recorder.context()
        context.host.memoryBytes = limit << 20
        await run("serve -m 128 -t 2", context, expecting: 0)
        #expect(recorder.started?.withheldBytes == withheld << 20)
    }

    @Test func `ignored options are named once`() async {
        let (_, complaints) = await started("-f|1.1|-n|48|-f|2|-U|0|-o|no_lru_crawler")
        expect(complaints, mentions: "warning … ignored")
        #expect(complaints.hasSuffix(": -f, -n, -o no_lru_crawler\n") && complaints.count(where: \.isNewline) == 1)
    }

    @Test func `flags override a memcached.conf, whose errors have a line`() async throws {
        let conf =
            "# Run as a daemon.\n-d\nlogfile /var/log/memcached.log\n-m 128\n-p 11211\n-u memcache\n-l 127.0.0.1\n"
        let (settings, complaints) = await started("--memcached-config|m.conf|-p|5|-t|1", conf: conf)
        #expect(settings?.clientListen.map { "\($0)" } == ["127.0.0.1:5"] && settings?.memoryBytes == 128 << 20)
        expect(complaints, mentions: "warning: m.conf … ignored")
        #expect(complaints.hasSuffix(": logfile, -u\n") && complaints.count(where: \.isNewline) == 1)
        #expect(await started("--memcached-config|m.conf", conf: "\n-S\n").1.hasPrefix("henge: m.conf:2: -S is not"))
    }

    @Test func `-V prints the version, and -n of config print is a node`() async {
        let recorder = Recorder()
        await run("serve -V", recorder.context(), expecting: 0)
        #expect(recorder.output == "henge 9.9 (commit unknown)\n")
        await run("config print -n 48", recorder.context(), expecting: 2)
        #expect(recorder.complaints.contains("'48' is not a valid address") && recorder.started == nil)
    }
}
