import ClusterCore
import Glibc
import HengeCommands
import Logging
import Testing

@testable import AdminServer

private let anywhere = AdminPlace.address(HostAndPort(host: "127.0.0.1", port: 0))

private func start(_ limits: AdminLimits = AdminLimits()) async throws -> (AdminServer, AdminPlace) {
    let server = try await AdminServer.start(
        on: AdminListener(binding: anywhere),
        hostNames: ["n1"],
        version: "9.9",
        administration: FakeNode(),
        gate: AdminGate(nil),
        logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
        limits: limits
    )
    return (server, .address(HostAndPort(host: "127.0.0.1", port: server.port)))
}

private func get(
    _ target: String,
    from address: AdminPlace,
    headers: [(name: String, value: String)] = []
) async throws -> HTTPClient.Reply {
    try await HTTPClient.send(.init(method: "GET", target: target, headers: headers), to: address, milliseconds: 5000)
}

@Suite struct AdminPlaceTests {
    @Test(arguments: [
        ("http://10.0.0.1:5/", "10.0.0.1:5"), ("http://n1", "n1:11213"), ("https://n1/", "https://n1:11213"),
        ("unix:/run/a", "unix:/run/a"), ("[::1]", "[::1]:11213"),
    ])
    func `what is copied from a browser is a place too`(_ text: String, _ place: String) {
        #expect(AdminPlace(text, defaultPort: 11213)?.description == place)
    }
}

@Suite struct AdminServerTests {
    @Test func `requests are answered over a socket`() async throws {
        let (server, address) = try await start()
        let version = try await get("/version", from: address)
        #expect(version.status == 200)
        #expect(String(decoding: version.body, as: UTF8.self) == "{\"name\":\"henge\",\"version\":\"9.9\"}\n")
        #expect(!version.headers.contains { $0.name.lowercased().hasPrefix("access-control") })
        #expect(try await get("/version", from: address, headers: [("host", "evil.example")]).status == 421)
        #expect(try await get("/nothing", from: address).status == 404)
        await server.stop()
    }

    @Test func `feeds beyond the limit are refused and counted, and only a value may be a long body`() async throws {
        var limits = AdminLimits()
        (limits.feedsMax, limits.bodyBytesMax, limits.valueBytesMax) = (0, 10, 100)
        let (server, address) = try await start(limits)
        #expect(try await get("/v1/live", from: address).status == 503)
        let metrics = String(decoding: try await get("/metrics", from: address).body, as: UTF8.self)
        #expect(metrics.contains("henge_admin_feeds_refused_total 1\n"))
        for (path, status) in [("/v1/drain", 413), ("/v1/value/set", 401)] {
            let request = HTTPClient.Request(method: "POST", target: path, body: [UInt8](repeating: 32, count: 50))
            #expect(try await HTTPClient.send(request, to: address, milliseconds: 5000).status == status)
        }
        await server.stop()
    }

    @Test func `whoever may write to the socket's file may drain, and is remembered`() async throws {
        let path = "/tmp/henge-admin-\(UInt64.random(in: 0 ... .max)).sock"
        let gate = AdminGate(nil)
        let server = try await AdminServer.start(
            on: AdminListener(binding: .socket(path: path)),
            hostNames: [],
            version: "9.9",
            administration: FakeNode(),
            gate: gate,
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        )
        let drain = HTTPClient.Request(method: "POST", target: "/v1/drain", body: Array("{\"node\":\"n3\"}".utf8))
        #expect(try await HTTPClient.send(drain, to: .socket(path: path), milliseconds: 5000).status == 202)
        #expect(gate.changes.map(\.who) == ["user \(getuid())"])
        var status = stat()
        #expect(stat(path, &status) == 0 && status.st_mode & 0o777 == 0o600)
        await server.stop()
        #expect(stat(path, &status) != 0)
    }

    @Test func `a body beyond the limit is refused`() async throws {
        var limits = AdminLimits()
        limits.bodyBytesMax = 100
        let (server, address) = try await start(limits)
        let reply = try await HTTPClient.send(
            .init(method: "POST", target: "/v1/drain", body: [UInt8](repeating: 32, count: 101)),
            to: address,
            milliseconds: 5000
        )
        #expect(reply.status == 413)
        #expect(try await get("/livez", from: address).status == 200)
        await server.stop()
    }

    @Test func `connections beyond the limit are closed`() async throws {
        var limits = AdminLimits()
        limits.connectionsMax = 0
        let (server, address) = try await start(limits)
        await #expect(throws: HTTPClient.Failure.self) { try await get("/livez", from: address) }
        await server.stop()
    }

    @Test func `a stopped server does not listen, and may be stopped again`() async throws {
        let (server, address) = try await start()
        #expect(try await get("/livez", from: address).status == 200)
        await server.stop()
        await server.stop()
        await #expect(throws: HTTPClient.Failure.self) { try await get("/livez", from: address) }
    }

    @Test func `a request under way is answered while the server stops`() async throws {
        let barrier = Barrier()
        let node = FakeNode(beforeMetrics: { await barrier.wait() })
        let server = try await AdminServer.start(
            on: AdminListener(binding: anywhere),
            hostNames: [],
            version: "9.9",
            administration: node,
            gate: AdminGate(nil),
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        )
        let address = AdminPlace.address(HostAndPort(host: "127.0.0.1", port: server.port))
        async let reply = get("/metrics", from: address)
        while await !barrier.isAsked { await Task.yield() }
        async let stopped: Void = server.stop(graceSeconds: 60)
        while (try? await get("/livez", from: address)) != nil {}
        await barrier.open()
        #expect(try await reply.status == 200)
        await stopped
    }

    @Test func `a port in use is told in words`() async throws {
        let (server, address) = try await start()
        do {
            _ = try await AdminServer.start(
                on: AdminListener(binding: address),
                hostNames: [],
                version: "9.9",
                administration: FakeNode(),
                gate: AdminGate(nil),
                logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            )
            Issue.record("a second server listens on \(address)")
        } catch {
            #expect("\(error)" == "cannot listen on \(address) for the admin port: Address already in use")
        }
        await server.stop()
    }
}

/// Holds a response until the test releases it.
private actor Barrier {
    private var waiting: CheckedContinuation<Void, Never>?

    var isAsked: Bool { waiting != nil }

    func open() { waiting?.resume() }

    func wait() async { await withCheckedContinuation { waiting = $0 } }
}
