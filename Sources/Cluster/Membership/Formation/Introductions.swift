package import ClusterCore

/// A node of another cluster that has the same cluster name and key.
package struct Stranger: Hashable, Sendable {
    package var name: String
    package var endpoint: Endpoint

    package init(name: String, endpoint: Endpoint) { (self.name, self.endpoint) = (name, endpoint) }
}

/// The senders of recent hellos, one per address, and whether they belong to this node's cluster.
struct Introductions: Sendable {
    struct Entry: Sendable {
        let sender: NodeGeneration
        let name: String
        /// The source address of the node's datagrams.
        let endpoint: Endpoint
        /// The node's source address, its advertised one, and those of the contacts at which it has answered.
        var addresses: Set<Endpoint>
        /// A lookup that began earlier may describe the previous user of the address.
        let firstHeard: Instant
        var lastHeard: Instant
        /// The nonce for the next hello to the node.
        var nonce: UInt32
        /// From its last hello. A node without seeds has the list that names only itself.
        var seedListHash: UInt64 = 0
        var clusterID: UInt64?
        /// It is not part of a cluster, and never was.
        var isBlank = false
        var hasSeeds = true
        /// Both nodes have one group as their seed.
        var isOfSameGroup = false
        /// Its seeds name this node.
        var namesThisNode = false
        /// This node's seeds name it. Nil while they are being resolved.
        var isNamed: Bool?
        /// The node is blank, has no seeds, and has the name and the address of a member.
        var resemblesMember = false
        /// This node's decision. Nil while it lacks lookups or answers; true is final.
        var isAccepted: Bool?
        /// The other node has found no reason to accept this node.
        var hasRejected = false

        var isStranger: Bool { isAccepted == false && hasRejected }
    }

    /// An entry is dropped this long after its last hello.
    static let keptMilliseconds: UInt64 = 60_000
    /// Beyond it the oldest entry is dropped, and its sender is checked again at its next hello.
    static let entriesMax = 512

    /// Ordered by last contact, the oldest first.
    private var entries: [Entry] = []

    func current(at now: Instant) -> ArraySlice<Entry> {
        entries.drop { now.milliseconds(since: $0.lastHeard) >= Self.keptMilliseconds }
    }

    subscript(address: Endpoint) -> Entry? { entries.last { $0.addresses.contains(address) } }

    /// Adds an entry, or replaces the one with its endpoint.
    mutating func store(_ entry: Entry) {
        entries.removeAll {
            $0.endpoint == entry.endpoint || entry.lastHeard.milliseconds(since: $0.lastHeard) >= Self.keptMilliseconds
        }
        if entries.count == Self.entriesMax { entries.removeFirst() }
        entries.insert(entry, at: entries.lastIndex { $0.lastHeard <= entry.lastHeard }.map { $0 + 1 } ?? 0)
    }

    mutating func remove(at endpoint: Endpoint) { entries.removeAll { $0.endpoint == endpoint } }
}
