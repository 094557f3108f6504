import ClusterCore
import Testing

@testable import CacheNode

@Suite struct ContentScanTests {
    @Test func `a bounded sample finds many small items and a few large ones, and skips expired ones`() throws {
        let worker = TestWorker()
        let client = TestClient(worker)
        let page = String(repeating: "x", count: 100_000)
        for start in stride(from: 0, to: 40_000, by: 100) {
            let requests = (start..<start + 100).map { number in
                "ms user:\(number) 1 q\r\nx\r\nms gone:\(number) 1 T1 q\r\nx\r\n"
                    + (number % 4 == 0 ? "mg user:\(number)\r\n" : "")
            }
            _ = client.ask(requests.joined())
        }
        for number in 0..<10 { #expect(client.ask("ms page:\(number) 100000\r\n\(page)\r\n") == "HD\r\n") }
        worker.turn.context.now.unixMilliseconds += 2000

        var random = Xoshiro256(seed: 1)
        var scan = ContentScan(worker.shards, rule: PrefixRule(separator: UInt8(ascii: ":")), using: &random)
        var steps = 1
        while scan.step(worker.shards, now: worker.now) { steps += 1 }
        #expect(steps > 20 && scan.sampledItems < ContentScan.itemsMax && scan.prefixes.count == 2)
        let users = try #require(scan.prefixes[Traffic.Name(tenant: 0, bytes: Array("user".utf8))])
        let pages = try #require(scan.prefixes[Traffic.Name(tenant: 0, bytes: Array("page".utf8))])
        #expect(abs(users.items - 40_000) < 1200 && abs(users.unreadItems - 30_000) < 1200)
        #expect(pages.items == 10 && abs(pages.bytes - 1e6) < 1e4 && pages.unreadBytes == pages.bytes)
    }
}
