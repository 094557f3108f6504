import ClusterCore
import Encryption
import Glibc
import Reactor
import Testing

@testable import NodeRuntime

@Suite struct TransmitQueueTests {
    @Test(arguments: [false, true])
    func `small frames, large frames and whole blocks arrive in order`(isEncrypted: Bool) throws {
        var ends: [Int32] = [0, 0]
        try #require(socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue), 0, &ends) == 0)
        defer { ends.forEach(Socket.close) }
        let ring = randomKeyRing()
        func connection(_ role: LinkEncryptor.Role, secret: UInt8) -> EncryptedConnection? {
            let secret = Array(repeating: secret, count: 32)
            return isEncrypted
                ? EncryptedConnection(LinkEncryptor(role, ring: ring, clusterName: "c", secret: secret)) : nil
        }
        let (caller, called) = (connection(.caller, secret: 1), connection(.called, secret: 2))
        var queue = TransmitQueue()
        var nothing = TransmitQueue()
        var room = ByteBuffer()
        var arrived = ByteBuffer()
        var expected: [UInt8] = []
        func exchange() throws {
            _ = queue.send(to: ends[0], through: caller)
            guard let caller, let called else {
                _ = Socket.receive(ends[1], into: &arrived, max: 50_000)
                return
            }
            _ = try called.receive(ends[1], through: &room, into: &arrived, max: 50_000)
            _ = nothing.send(to: ends[1], through: called)
            _ = try caller.receive(ends[0], through: &room, into: &arrived, max: 50_000)
        }
        for (number, size) in [300_000, 10, 70_000, 5, 400_000, 400_000, 60_000, 9_000, 250_000, 1].enumerated() {
            let frame = [UInt8](repeating: UInt8(number), count: size)
            expected += frame
            if number % 4 == 0 {
                var block = ByteBuffer()
                block.append(frame)
                queue.append(block: block)
            } else {
                frame.withUnsafeBytes { queue.append($0) }
            }
            if number == 2 {
                let waiting = queue.unsentBytes
                #expect(waiting == expected.count)
            }
            if number >= 2 { try exchange() }
        }
        for _ in 0..<10_000 where arrived.count < expected.count { try exchange() }
        let (isWhole, isEmpty) = (arrived.array() == expected, queue.isEmpty)
        #expect(isWhole && isEmpty)
    }
}
