import ClusterCore

/// The entries for one datagram.
struct EntryBatch {
    private let bytesMax: Int
    private(set) var entries: [GossipEntry] = []
    /// The encoded size of the entries.
    private(set) var bytes = 0

    init(bytesMax: Int) {
        self.bytesMax = bytesMax
    }

    /// Adds all of these entries if they fit, and otherwise none. Returns whether they fit.
    mutating func add(_ more: [GossipEntry]) -> Bool {
        let size = more.reduce(0) { $0 + $1.encodedBytes }
        guard bytes + size <= bytesMax else { return false }
        bytes += size
        entries += more
        return true
    }
}

extension MembershipConfiguration {
    /// The room for entries in a datagram whose body has a fixed part of at most 16 bytes.
    var entryBytesMax: Int { datagramBytesMax - GossipDatagram.headerBytes - 16 }
}

extension GossipEntry {
    static func accusation(of record: MemberRecord, by accuser: NodeID) -> GossipEntry {
        .suspicion(subject: record.id, generation: record.generation, incarnation: record.incarnation, accuser: accuser)
    }
}
