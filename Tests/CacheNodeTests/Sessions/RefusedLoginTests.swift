import Accounts
import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

/// For which tenant a refusal counts.
@Suite struct RefusedLoginTests {
    private static let hash =
        "$argon2id$v=19$m=65536,t=2,p=1$AAAAAAAAAAAAAAAAAAAAAA$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"

    private let shop = StoredKey.number(ofTenant: "shop")

    /// Sends the text, fails its password check, and returns the usages that have refused logins.
    private func refusals(of text: String, isGateway: Bool = false, listener: UInt32 = 0) throws -> [ClientUsage] {
        var configuration = DataPlaneConfiguration()
        configuration.users = try Users("ann shop read \(Self.hash)")
        if isGateway { configuration.gatewayReads = .primary }
        let worker = TestWorker(configuration: configuration, hasStore: !isGateway)
        let client = TestClient(worker)
        worker.plane.open(client.session, tenant: listener)
        worker.plane.noteAddress(.v4(7), of: client.session)
        client.send(text)
        for case .logIn(let attempt) in worker.plane.takeJobs() {
            worker.plane.finishLogin(attempt.id, nil, isWrong: true)
        }
        return worker.plane.drainUsage().filter { $0.counts.refusedLogins > 0 }
    }

    @Test func `a wrong password counts for the user's tenant and the client's address`() throws {
        let usages = try refusals(of: "set _ 0 0 7\r\nann old\r\n")
        #expect(usages.map(\.tenant) == [shop])
        #expect(usages.map(\.address) == [.v4(7)])
    }

    @Test(arguments: ["set _ 0 0 7\r\nbob old\r\n", "get a\r\n"])
    func `an unknown or missing user counts only for a gateway's single tenant`(_ text: String) throws {
        let (atNode, atGateway) = (try refusals(of: text), try refusals(of: text, isGateway: true))
        #expect(atNode.isEmpty)
        #expect(atGateway.map(\.tenant) == [shop])
    }

    @Test func `a value that only looks like a login at a tenant's listener is no refusal`() throws {
        let usages = try refusals(of: "set _ 0 0 7\r\nann old\r\n", listener: shop)
        #expect(usages.isEmpty)
    }
}
