import ClusterCore
import PeerProtocol
import Testing

@Suite struct GatewayNewsTests {
    private func body(_ obstacle: LocalReadObstacle?) -> (GatewayNews, [UInt8]) {
        var summary = GatewayNews.Summary(name: "web1", version: "0.8.0", phase: .running)
        summary.obstacle = obstacle
        var buffer = ByteBuffer()
        GatewayNews.summary(summary).append(to: &buffer)
        return (.summary(summary), Array(buffer.array().dropFirst(Frame.headerBytes)))
    }

    @Test(arguments: 0..<8)
    func `old passwords and refusals are flags of a tenant's counts`(_ bits: Int) throws {
        var counts = TenantCounts()
        counts.oldPasswords = UInt64(bits & 1)
        counts.refusedLogins = UInt64((bits >> 1) & 1)
        counts.refusedConnections = UInt64(bits >> 2)
        var summary = GatewayNews.Summary(name: "web1", version: "0.8.0", phase: .running)
        summary.tenants = [.init(name: "shop", connections: 1, counts: counts)]
        var buffer = ByteBuffer()
        GatewayNews.summary(summary).append(to: &buffer)
        let bytes = Array(buffer.array().dropFirst(Frame.headerBytes))
        let decoded = try bytes.withUnsafeBytes { try GatewayNews($0) }
        #expect(decoded == .summary(summary))
    }

    @Test(arguments: LocalReadObstacle.allCases)
    func `an obstacle is a field, which a reader may skip`(_ obstacle: LocalReadObstacle) throws {
        let (news, bytes) = body(obstacle)
        #expect(try bytes.withUnsafeBytes { try GatewayNews($0) } == news)
        #expect(bytes == [1, obstacle.rawValue] + body(nil).1.dropFirst(2))
    }
}
