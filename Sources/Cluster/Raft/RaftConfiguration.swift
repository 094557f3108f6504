/// The settings of the log; equal on all nodes. All times in milliseconds.
package struct RaftConfiguration: Hashable, Sendable {
    /// The heartbeat interval. A shorter one costs more messages and allows shorter election timeouts.
    package var heartbeatMilliseconds: UInt64 = 50
    /// The election timeout is drawn at random between this value and the next, so that two voters rarely campaign at
    /// once. The minimum must span several heartbeats.
    package var electionTimeoutLeastMilliseconds: UInt64 = 150
    /// A leader that a majority has not answered for this time steps down.
    package var electionTimeoutMostMilliseconds: UInt64 = 300
    /// A leader whose write takes this long hands off, if a quorum of the voters has faster disks.
    package var diskTimeoutMilliseconds: UInt64 = 500

    /// The most entries in one message. A higher limit saves round trips for a lagging follower.
    package var messageEntriesMax = 256
    /// Bytes of commands, or of a snapshot, in one message. A single command may not be larger.
    package var messageBytesMax = 256 * 1024
    /// Entries that the leader takes before they are committed. More than these are refused.
    package var proposalsMax = 1024
    /// Entries before a snapshot that are kept, for followers that are a little late.
    package var retainedEntriesMax = 1024

    package init() {}

    /// The first two settings that contradict each other, in words; nil where all is well.
    package func contradiction() -> String? {
        if heartbeatMilliseconds == 0 || heartbeatMilliseconds * 2 > electionTimeoutLeastMilliseconds {
            return "electionTimeoutLeastMilliseconds must be at least twice heartbeatMilliseconds, and that not 0"
        }
        if electionTimeoutLeastMilliseconds >= electionTimeoutMostMilliseconds {
            return "electionTimeoutLeastMilliseconds must be below electionTimeoutMostMilliseconds"
        }
        if messageEntriesMax < 1 || messageBytesMax < 1 || proposalsMax < 1 || retainedEntriesMax < 0 {
            return "messageEntriesMax, messageBytesMax and proposalsMax must be above 0, retainedEntriesMax not below"
        }
        return nil
    }
}
