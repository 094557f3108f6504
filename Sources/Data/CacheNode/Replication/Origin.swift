package import ClusterCore

/// Who waits for a write.
package struct Origin: Hashable, Sendable {
    /// The worker that executed it and must answer; with `peer`, that member's worker, which waits.
    package var worker: UInt16
    /// The link that the request came on; 0: one of the worker's own clients.
    package var link: UInt32
    /// The request's number there.
    package var id: UInt64
    /// Who asked another node, in whose place this one answers; nobody where this one was asked.
    package var peer: PeerNumber

    package init(worker: UInt16, link: UInt32, id: UInt64, peer: PeerNumber = .none) {
        self.worker = worker
        self.link = link
        self.id = id
        self.peer = peer
    }
}
