package import ClusterCore

/// Identifies the request that waits for a write's reply.
package struct Origin: Hashable, Sendable {
    /// The worker that executed the write and must reply. If `peer` is set, the waiting worker of that member.
    package var worker: UInt16
    /// The link that the request came on; 0: one of the worker's own clients.
    package var link: UInt32
    /// The request's id on that link.
    package var id: UInt64
    /// The coordinator, if this node replies as a replica on the primary's behalf; otherwise `none`.
    package var peer: PeerNumber

    package init(worker: UInt16, link: UInt32, id: UInt64, peer: PeerNumber = .none) {
        self.worker = worker
        self.link = link
        self.id = id
        self.peer = peer
    }
}
