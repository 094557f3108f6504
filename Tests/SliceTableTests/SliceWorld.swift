import ClusterCore

@testable import SliceTable

/// One slice with one key on three nodes, as it is at one moment. Writes are numbered, so that "older" can be seen.
struct SliceWorld: Hashable {
    static let nodeCount = 3
    /// A node is so many entries late at most; then the log waits for it.
    static let lagMax: UInt8 = 7

    /// A node as it is, and how far it has read the log.
    struct Node: Hashable {
        /// Tables of the log that it has not applied yet.
        var lag: UInt8 = 0
        var isRunning = true
        /// Where the node neither serves nor has ended it always can have one, so it has.
        var hasLease = true
        var generation: UInt8 = 1
        /// The write that it has; 0 where it has nothing.
        var content: UInt8 = 0
        /// Whether that write is not answered yet, and which replicas have it.
        var isPending = false
        var acknowledged: UInt8 = 0
        /// The replica that tells the client when it has the write, counted from 1; 0: the node itself does.
        var answerer: UInt8 = 0
        /// Whose stream it follows as a replica, or its own; of which epoch.
        var leader: UInt8 = 0
        var streamEpoch: UInt8 = 0
        /// What it proposed, by number; 0 where that is decided.
        var message: UInt16 = 0
        /// Whether `content` was written while a replica was being added.
        var isTentative = false
        var read: FailoverRead?
        var servingState = ServingState()
    }

    /// A read at a replica, with its `content` and the world's `seen` and `gone` from when it began.
    struct FailoverRead: Hashable {
        var content: UInt8
        var seen: UInt8
        var gone: UInt8
    }

    /// What may still happen.
    struct Budget: Hashable {
        var writes: UInt8 = 1
        var crashes: UInt8 = 0
        /// Generations that end though they are well.
        var falseEnds: UInt8 = 0
        var returns: UInt8 = 0
        /// Replicas that are dropped though they are well.
        var drops: UInt8 = 2
        var adds: UInt8 = 0
        var transfers: UInt8 = 0
        var lostWords: UInt8 = 0
        /// Proposals that arrive twice.
        var doubles: UInt8 = 0
        var failoverReads: UInt8 = 0
    }

    /// The newest table, and those before it that a node has not passed, by number; the newest is the lowest 16 bits.
    var log: UInt128
    var first = Node()
    var second = Node()
    var third = Node()
    var budget: Budget
    /// A proposal that is still on its way a second time, by number.
    var double: UInt16 = 0
    var lastWrite: UInt8 = 0
    /// The newest write that a client heard of.
    var seen: UInt8 = 0
    /// Writes up to this one are gone with the last replica.
    var gone: UInt8 = 0
    /// The epoch that is to begin with nothing; 0 where none is or somebody serves in it.
    var emptyEpoch: UInt32 = 0

    init(table: UInt16, budget: Budget) {
        log = UInt128(table)
        self.budget = budget
    }

    subscript(index: Int) -> Node {
        get { index == 0 ? first : index == 1 ? second : third }
        set {
            switch index {
            case 0: first = newValue
            case 1: second = newValue
            default: third = newValue
            }
        }
    }

    /// The number of the newest table.
    var newest: UInt16 { UInt16(truncatingIfNeeded: log) }

    /// The number of the table that a node has reached.
    func table(at node: Node) -> UInt16 { UInt16(truncatingIfNeeded: log >> (UInt128(node.lag) * 16)) }

    var mayReadInFailover: Bool {
        budget.failoverReads > 0 || first.read != nil || second.read != nil || third.read != nil
    }

    var hasRoom: Bool { max(first.lag, second.lag, third.lag) < Self.lagMax }

    /// Appends a table to the log, which must have room.
    mutating func record(_ table: UInt16) {
        log = log << 16 | UInt128(table)
        for index in 0..<Self.nodeCount where self[index].isRunning { self[index].lag += 1 }
    }

    /// Makes worlds equal that nothing can tell apart.
    ///
    /// - Parameter ended: a bit for each node whose generation has ended by the log.
    mutating func normalize(ended: UInt8) {
        var longest: UInt8 = 0
        for index in 0..<Self.nodeCount {
            var node = self[index]
            longest = max(longest, node.lag)
            if node.isRunning, !node.hasLease, node.servingState.servingEpoch == 0, (ended >> index) & 1 == 0 {
                node.hasLease = true
                self[index] = node
            }
        }
        let passed = UInt128(Self.lagMax - longest) * 16
        log = (log << passed) >> passed
    }
}
