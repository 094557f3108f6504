package import ClusterCore

/// The bytes that a thread has for other nodes and that the kernel has not taken. The shell keeps it current.
package struct LinkBacklog: Sendable {
    /// Up to this many links with a backlog have only per-link limits, so a failing node does not block the others.
    static let independentLinksMax = 4
    /// See `isSpreading`.
    static let spreadingLinksMin = 3

    /// For all nodes together.
    package private(set) var totalBytes = 0
    /// Only nodes with a backlog; usually none.
    private var bytesByPeer: [PeerNumber: Int] = [:]

    package init() {}

    /// - Parameter bytes: negative if the backlog has shrunk.
    package mutating func add(_ bytes: Int, for peer: PeerNumber) {
        guard bytes != 0 else { return }
        let sum = self.bytes(for: peer) + bytes
        precondition(sum >= 0, "a backlog of \(sum) bytes")
        bytesByPeer[peer] = sum == 0 ? nil : sum
        totalBytes += bytes
    }

    func bytes(for peer: PeerNumber) -> Int { totalBytes == 0 ? 0 : bytesByPeer[peer] ?? 0 }

    /// Whether so many links have a backlog that an idle one may be the next. Each would keep a large value for as long as
    /// its node does not read.
    func isSpreading(limit: Int) -> Bool { totalBytes >= limit && bytesByPeer.count >= Self.spreadingLinksMin }

    /// Whether no large value may be added to any link. The limit of a single link admits one more, which many links multiply.
    func isFull(limit: Int) -> Bool { totalBytes >= limit && bytesByPeer.count > Self.independentLinksMax }
}
