package import ClusterCore
package import SliceTable

/// What the replicas have found out so far about a read whose primary is silent.
///
/// It is the value of such a request, and of an `unverified` response. The coordinator passes it from replica to replica, so
/// the replicas keep no state about the read.
package struct ReplicaCheck: Hashable, Sendable {
    /// The version of the key at one replica.
    package struct Version: Hashable, Sendable {
        package var slot: NodeSlot
        package var version: UInt64

        package init(slot: NodeSlot, version: UInt64) {
            self.slot = slot
            self.version = version
        }
    }

    /// The round of confirmation that the asked replica waits for; 0 until it has named one.
    package var round: UInt64 = 0
    /// The revision of the slice's row that `versions` refers to.
    package var revision: UInt64 = 0
    package var versions: [Version] = []

    package init() {}

    package func append(to buffer: inout ByteBuffer) {
        buffer.appendInteger(round)
        buffer.appendInteger(revision)
        buffer.append(UInt8(versions.count))
        for each in versions {
            buffer.appendInteger(each.slot)
            buffer.appendInteger(each.version)
        }
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        round = try reader.integer()
        revision = try reader.integer()
        let count = Int(try reader.integer(UInt8.self))
        guard count <= SlotSet.countMax else { throw MalformedBytes() }
        for _ in 0..<count { versions.append(Version(slot: try reader.integer(), version: try reader.integer())) }
    }
}

extension RequestFrame {
    /// Appends this plain read as a failover read, which has a check as its value. No other read has a value.
    package func append(asFailoverReadWith check: ReplicaCheck, to buffer: inout ByteBuffer) {
        let start = buffer.count
        append(to: &buffer)
        check.append(to: &buffer)
        Frame.end(start, in: &buffer)
    }

    /// Of a plain read: whether it is a failover read.
    @inlinable
    public var hasReplicaCheck: Bool { !value.isEmpty }

    /// Of a failover read: its check; nil if that is malformed.
    package var replicaCheck: ReplicaCheck? {
        var reader = ByteReader(value)
        return try? ReplicaCheck(&reader)
    }
}
