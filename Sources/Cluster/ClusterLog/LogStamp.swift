package import ClusterCore
import Raft

/// The state of the sender's log, attached to every log message. Fork detection and recovery rest on it.
package struct LogStamp: Hashable, Sendable {
    /// An applied index, and the digest of the table and the voters there.
    package struct Point: Hashable, Sendable {
        package var index: UInt64
        package var digest: UInt64
    }

    package var applied: Point
    /// The last entry in the sender's Raft log, committed or not.
    package var lastIndex: UInt64 = 0
    package var lastTerm: UInt64 = 0
    /// The newest generations of the sender and of the receiver in the sender's table.
    package var senderGeneration: UInt64 = 0
    package var receiverGeneration: UInt64 = 0
    /// For how long nodes that follow the sender's log have been serving; its items are no older.
    package var servingMilliseconds: UInt64 = 0
    package var version = ClusterVersion.oldest
    /// Whether a quorum of voters answers the sender's pings.
    package var hasQuorum = false
    /// Whether the sender's log has everything that it ever acknowledged, so that it may vote.
    package var isIntact = false
    /// Whether the sender has accounted for all members and cannot win an election.
    package var isStuck = false
    /// A point of the receiver that contradicts the sender's log.
    package var disputed: Point?
    /// The sender's clocks. The log does not use them.
    package var time = ClockStamp()
}

extension LogStamp {
    package var encoded: [UInt8] {
        var buffer = ByteBuffer(capacity: 96)
        for number in [
            applied.index, applied.digest, lastIndex, lastTerm, senderGeneration, receiverGeneration,
            servingMilliseconds, time.clusterMilliseconds, time.ownMilliseconds,
        ] {
            buffer.appendInteger(number)
        }
        buffer.appendInteger(version.number)
        for flag in [hasQuorum, isIntact, isStuck, disputed != nil] { buffer.appendFlag(flag) }
        if let disputed {
            buffer.appendInteger(disputed.index)
            buffer.appendInteger(disputed.digest)
        }
        return buffer.array()
    }

    /// Bytes after the known fields are a later version's, and are skipped.
    package init(decoding bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        self.init(applied: Point(index: try reader.counted(), digest: try reader.integer()))
        lastIndex = try reader.counted()
        lastTerm = try reader.counted()
        senderGeneration = try reader.integer()
        receiverGeneration = try reader.integer()
        servingMilliseconds = try reader.counted()
        time.clusterMilliseconds = try reader.counted()
        time.ownMilliseconds = try reader.counted()
        version = ClusterVersion(try reader.integer())
        hasQuorum = try reader.flag()
        isIntact = try reader.flag()
        isStuck = try reader.flag()
        if try reader.flag() { disputed = Point(index: try reader.counted(), digest: try reader.integer()) }
    }
}
