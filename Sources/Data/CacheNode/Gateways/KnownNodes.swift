package import ClusterCore

/// What a gateway's hot restart passes on about its cluster.
package struct KnownNodes: Hashable, Sendable {
    /// The cluster addresses of the nodes.
    package var addresses: [Endpoint]
    /// The seeds that led to them.
    package var seeds: [String]
    /// The ids of the nodes.
    package var ids: [NodeID]

    package init(addresses: [Endpoint] = [], seeds: [String] = [], ids: [NodeID] = []) {
        (self.addresses, self.seeds, self.ids) = (addresses, seeds, ids)
    }
}
