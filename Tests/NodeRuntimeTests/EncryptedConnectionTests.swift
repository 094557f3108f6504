import ClusterCore
import Encryption
import Glibc
import Reactor
import Testing

@testable import NodeRuntime

@Suite struct EncryptedConnectionTests {
    @Test(arguments: [(500_000, 200_000), (1_600_000, 530_000), (8_000_000, 530_000)])
    func `a backlog is encrypted piece by piece, and arrives whole`(bytes: Int, encryptedLimit: Int) throws {
        var ends: [Int32] = [0, 0]
        try #require(socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue), 0, &ends) == 0)
        defer { ends.forEach(Socket.close) }
        let ring = randomKeyRing()
        func connection(_ role: LinkEncryptor.Role, secret: UInt8) -> EncryptedConnection {
            EncryptedConnection(
                LinkEncryptor(role, ring: ring, clusterName: "c", secret: Array(repeating: secret, count: 32))
            )
        }
        let (caller, called) = (connection(.caller, secret: 1), connection(.called, secret: 2))
        var backlog = TransmitBuffer()
        var nothing = TransmitBuffer()
        var arrived = ByteBuffer()
        var answers = ByteBuffer()
        for number in 0..<UInt64(bytes / 8) { backlog.buffer.appendInteger(number) }
        let expected = backlog.array()

        var (blocked, encryptedMax) = (0, 0)
        for _ in 0..<10_000 where arrived.count < expected.count {
            if caller.send(ends[0], from: &backlog) == .wouldBlock { blocked += 1 }
            encryptedMax = max(encryptedMax, caller.unsentBytes)
            _ = try called.receive(ends[1], into: &arrived, max: 50_000)
            _ = called.send(ends[1], from: &nothing)
            _ = try caller.receive(ends[0], into: &answers, max: 50_000)
        }
        let isWhole = arrived.array() == expected
        #expect(isWhole)
        #expect(blocked > 0 && encryptedMax < encryptedLimit)
    }
}
