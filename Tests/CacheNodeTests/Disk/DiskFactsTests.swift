import Accounts
import CacheStore
import ClusterCore
import Testing

@testable import CacheNode

/// What `stats` shows of the disk tier.
@Suite struct DiskFactsTests {
    private final class Source: StatisticsSource {
        let disk: DiskFacts?

        init(_ disk: DiskFacts?) { self.disk = disk }

        func facts() -> ProcessFacts {
            var facts = ProcessFacts()
            facts.disk = disk
            return facts
        }

        func counters(worker: UInt16, tenant: UInt32, own: CommandCounters) -> CommandCounters { own }
        func connections() -> [ConnectionFacts] { [] }
        func listener(of descriptor: Int32) -> Endpoint? { nil }
        func certificate() -> CertificateNames? { nil }
        func resetCounters(tenant: UInt32) {}
    }

    private func stats(hasTier: Bool, user: String) throws -> String {
        var log = DiskStatistics()
        (log.state, log.sizeBytes, log.bufferedBytes) = (.stalled, 8 << 20, 77)
        (log.usedBytes, log.liveBytes) = (3 << 20, 2 << 20)
        let disk = DiskFacts(DiskConfiguration(regionCount: 8, regionBytes: 1 << 20, bufferBytes: 1 << 20), log)
        var configuration = DataPlaneConfiguration()
        configuration.users = try Users("shop shop read,write -\nplain - read,write -")
        let worker = TestWorker(configuration: configuration)
        worker.plane.statistics = Source(hasTier ? disk : nil)
        let client = TestClient(worker)
        worker.plane.open(client.session, certificate: user)
        return client.ask("stats\r\n")
    }

    @Test func `a node with a tier has the statistics of extstore`() throws {
        let text = try stats(hasTier: true, user: "plain")
        for line in [
            "extstore_limit_maxbytes 8388608", "extstore_pages_used 3", "extstore_pages_free 5",
            "extstore_bytes_used 2097152", "extstore_bytes_fragmented 1048576", "disk_buffered_bytes 77",
            "disk_state stalled",
        ] {
            #expect(text.contains("STAT \(line)\r\n"), "\(line)")
        }
    }

    @Test(arguments: [(false, "plain"), (true, "shop")])
    func `other nodes and tenants have none of them`(_ hasTier: Bool, _ user: String) throws {
        let text = try stats(hasTier: hasTier, user: user)
        #expect(text.contains("STAT curr_items 0") && !text.contains("extstore") && !text.contains("disk"))
    }
}
