import Testing

@testable import AdminServer
@testable import HengeCommands

extension ScriptedNode {
    /// Two nodes' rows of a shop, whose gateway on `web2` has turned from one to the other.
    func tenants(_ reach: Reach, named name: String?) async -> TenantList {
        func part(_ hosts: [(name: String, reads: Double)]) -> TenantList.Tenant {
            var row = TenantList.Tenant(name: "shop")
            (row.rates.reads, row.bytes, row.reservedBytes) = (hosts.map(\.reads).reduce(0, +), 1 << 20, 2 << 20)
            row.hostNames = hosts.map(\.name)
            row.missReasons = hosts.count == 1 ? ["expired": 2] : ["evicted": 3, "expired": 2]
            row.hosts = hosts.map { name, reads in
                var host = TenantList.Host(name: name)
                (host.rates.reads, host.connections) = (reads, 1)
                if name == "web2" { (host.address, host.version) = ("10.0.0.2", "0.7.0") }
                return host
            }
            return row
        }
        return TenantList(sum: name == nil ? [] : [part([("a\u{1b}[2J", 30), ("web2", 20)]), part([("web2", 20)])])
    }

    /// The second of three pages is empty.
    func keys(_ request: TenantKeys.Request) async -> TenantKeys {
        var page = TenantKeys()
        page.cursor = request.cursor == nil ? "2" : request.cursor == "2" ? "3" : nil
        if request.cursor != "2" { page.keys = [.init(key: "k\n\(request.cursor ?? "1")", bytes: 5, secondsLeft: nil)] }
        return page
    }

    func watch(_ request: TenantRequests.Subscription) async -> TenantRequests {
        let lines = """
            host=web2 host=10.0.0.9 ts=1764403200.007000 gid=1 type=item_get key=a%3A1 local=1 status=found clsid=1 cfd=9 size=5 us=0
            ts=1764403201.000000 gid=1 type=deleted key=b cmd=delete clsid=1 size=0
            ts=1764403202.000000 gid=2 type=item_store key=%C3%BC%20%1B%25 status=shortened cmd=set ttl=2 size=1 us=310
            host=web2 skipped=1200

            """
        return TenantRequests(lines: Array(lines.utf8), node: "n1")
    }

    func answer(_ question: MemberQuestion) async -> any Encodable & Sendable { true }
}

@Suite struct AppInspectionTests {
    private func output(of command: String, code: Int32 = 0) async throws -> (text: String, complaints: String) {
        let recorder = Recorder()
        try await serving(ScriptedNode([cluster("n1", [])])) { address, _ in
            await run("app \(command) -n \(address)", recorder.context(), expecting: code)
        }
        return (recorder.output, "\(recorder.complaints)")
    }

    @Test func `show adds up the nodes' rows, and lists the busiest host first`() async throws {
        let lines = try await output(of: "show shop").text.split(separator: "\n")
        let words = lines.suffix(2).map { $0.split(separator: " ").joined(separator: " ") }
        #expect(words == ["web2 40 - - 0 2 0.7.0 10.0.0.2", "a?[2J 30 - - 0 1 - -"])
        for fact in ["requests 70/s", "memory 2.0M", "reserved 4.0M"] { #expect(lines.contains { $0.contains(fact) }) }
        #expect(lines.contains { $0 == "misses expired 4/s, evicted 3/s" })
    }

    @Test func `a lost host is a warning, and keeps its row`() {
        var shop = TenantList.Tenant(name: "shop")
        shop.faults = [TenantFault(tenant: "shop", cause: .lostHost, hosts: ["web2"])]
        let lines = TenantText.lines(shop, columns: 120).map(\.text)
        #expect(lines[0].contains("unhealthy"))
        #expect(lines.contains { $0.hasPrefix("warning: application shop has lost web2") })
        #expect(lines.last?.hasPrefix("web2") == true)
    }

    @Test func `keys follows the cursor over an empty page, and keeps each key on one line`() async throws {
        #expect(try await output(of: "keys shop").text == "k?1\nk?3\n")
        #expect(try await output(of: "keys shop -o json").text.hasPrefix(#"{"bytes":5,"key":"k\n1"}"#))
    }

    @Test func `watch names the gateway or the node, and says what it has skipped`() async throws {
        let (text, complaints) = try await output(of: "watch shop --timeout 1s", code: ExitStatus.timedOut.rawValue)
        let lines = text.split(separator: "\n").prefix(3).map { $0.split(separator: " ").joined(separator: " ") }
        #expect(
            lines == [
                "2025-11-29T08:00:00.007Z web2 get found 5 - 0us local a:1",
                "2025-11-29T08:00:01.000Z n1 delete deleted 0 - - - b",
                #"2025-11-29T08:00:02.000Z n1 set shortened 1 2s 310us - ü\x20\x1b%"#,
            ]
        )
        #expect(complaints.contains("skipped 1,200 requests"))
    }
}
