import ClusterCore
import Reactor

/// Socket options for all TCP connections between nodes.
///
/// Connections time out during a partition, so a member is reached within one connect attempt after it heals
/// (`LinkRules` uses a shorter timeout for links). With the kernel's exponential backoff alone, recovery could take as
/// long as the partition had lasted.
enum MemberSocket {
    /// How long one attempt to connect may take; the next follows at once.
    static let attemptMilliseconds: Int32 = 1000
    /// How long a connection lives on while nothing is acknowledged. Long enough for a packet to be lost three times in a row,
    /// which happens where the network loses a fifth of them.
    static let silenceMilliseconds: Int32 = 3000

    static func connect(to endpoint: Endpoint) throws(SystemError) -> Int32 {
        try Socket.connect(to: endpoint, within: attemptMilliseconds)
    }

    static func send(_ descriptor: Int32, _ output: inout TransmitBuffer, _ encryption: EncryptedConnection?) -> Sent {
        if let encryption { return encryption.send(descriptor, from: &output) }
        return Socket.send(descriptor, from: &output)
    }

    /// Call it on every established connection, incoming or outgoing.
    static func prepare(_ descriptor: Int32) throws(SystemError) {
        try Socket.setNoDelay(descriptor)
        try Socket.setKeepAlive(descriptor, idleSeconds: 5, intervalSeconds: 2, probesMax: 3)
        try Socket.setUserTimeout(descriptor, milliseconds: silenceMilliseconds)
    }
}
