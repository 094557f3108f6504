import Accounts
import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

/// A session continues in another data plane from its exported state.
@Suite struct SessionStateTests {
    private func worker() throws -> TestWorker {
        var configuration = DataPlaneConfiguration()
        configuration.users = try Users("shop shop read,write -\nblog blog read,write -")
        return TestWorker(configuration: configuration)
    }

    @Test func `a request may be cut anywhere`() throws {
        let request = Array("set a 0 0 5\r\nhello\r\nget a\r\n".utf8)
        let (old, new) = (TestWorker(), TestWorker())
        // Up to the last byte of the value's line, so that the write happens in the new worker.
        for cut in 0..<20 {
            let client = TestClient(old)
            client.send(request[..<cut])
            let moved = try #require(TestClient(new, continuing: client))
            moved.send(request[cut...])
            #expect(moved.take() == "STORED\r\nVALUE a 0 5\r\nhello\r\nEND\r\n", "cut at \(cut)")
        }
    }

    @Test func `the rest of a refused value is still skipped`() throws {
        var configuration = DataPlaneConfiguration()
        configuration.itemBytesMax = 1024
        let client = TestClient(TestWorker(configuration: configuration))
        client.send("set a 0 0 2000\r\n" + String(repeating: "x", count: 1500))
        #expect(client.untaken == 0)
        let moved = try #require(TestClient(TestWorker(), continuing: client))
        let heard = moved.ask(String(repeating: "x", count: 500) + "\r\nget a\r\n")
        #expect(heard == "SERVER_ERROR object too large for cache\r\nEND\r\n")
    }

    @Test func `a login keeps its tenant and its rights, and can still be revoked`() throws {
        let (old, new) = (try worker(), try worker())
        let client = TestClient(old)
        old.plane.open(client.session)
        client.send("set x 0 0 11\r\nshop secret\r\nset a 0 0 3\r\no")
        #expect(client.session.exportState() == nil)
        let user = try #require(old.plane.users?["shop"])
        for case .logIn(let attempt) in old.plane.takeJobs() {
            old.plane.finishLogin(attempt.id, Credential(user: user, password: nil))
        }
        client.pump()
        #expect(client.take() == "STORED\r\n")

        let moved = try #require(TestClient(new, continuing: client))
        #expect(moved.ask("ne\r\nget a\r\n") == "STORED\r\nVALUE a 0 3\r\none\r\nEND\r\n")
        #expect(moved.ask("flush_all\r\n").hasPrefix("CLIENT_ERROR"))
        #expect(new.plane.tenantCounters[StoredKey.number(ofTenant: "shop")]?.getHits == 1)
        let other = TestClient(new)
        new.plane.open(other.session, certificate: "blog")
        #expect(other.ask("get a\r\n") == "END\r\n")

        let stayed = new.plane.mayStay(moved.session)
        new.plane.adopt(try Users("blog blog read,write -"))
        let stays = new.plane.mayStay(moved.session)
        #expect(stayed && !stays)
    }

    @Test func `a client that has not logged in still must`() throws {
        let old = try worker()
        let client = TestClient(old)
        old.plane.open(client.session)
        let moved = try #require(TestClient(try worker(), continuing: client))
        #expect(moved.ask("get a\r\n") == "CLIENT_ERROR unauthenticated\r\n")
    }

    @Test(arguments: ["get far\r\n", "set far 0 0 1 noreply\r\nx\r\n"])
    func `there is no state to export while a request is under way`(_ request: String) throws {
        let worker = TestWorker(others: [Slice.index(of: KeyHash.hash(Array("far".utf8))): PeerNumber(2)])
        worker.connect(2)
        let client = TestClient(worker)
        client.send(request)
        #expect(client.session.exportState() == nil)
        for asked in try worker.takeForwarded() { worker.respond(asked, asked.verb == .get ? .miss : .stored) }
        #expect(client.session.exportState() != nil)
    }
}
