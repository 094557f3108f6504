import ClusterCore

@testable import SliceTable

/// One state of a slice with one key on three nodes. Writes are numbered, so that stale reads can be detected.
struct SliceWorld: Hashable {
    static let nodeCount = 3
    /// A node lags by at most this many entries; beyond that, the log waits for it.
    static let lagMax: UInt8 = 7

    /// A node's state, and how far it has applied the log.
    struct Node: Hashable {
        /// Tables of the log that it has not applied yet.
        var lag: UInt8 = 0
        var isRunning = true
        /// Normalized to true while the node is neither serving nor fenced, because it could always get a lease then.
        var hasLease = true
        var generation: UInt8 = 1
        /// The number of the write that it stores; 0 if it has none.
        var content: UInt8 = 0
        /// Whether that write is still unacknowledged, and which replicas have it.
        var isPending = false
        var acknowledged: UInt8 = 0
        /// The replica that replies to the client once it has the write, counted from 1; 0 if this node replies.
        var answerer: UInt8 = 0
        /// The node whose stream it follows (itself if it is the primary), and that stream's epoch.
        var leader: UInt8 = 0
        var streamEpoch: UInt8 = 0
        /// The number of its pending proposal; 0 if there is none.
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

    /// How many events of each kind may still happen.
    struct Budget: Hashable {
        var writes: UInt8 = 1
        var crashes: UInt8 = 0
        /// Generations that are fenced although they are healthy.
        var falseEnds: UInt8 = 0
        var returns: UInt8 = 0
        /// Replicas that are dropped although they are healthy.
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
    /// The number of a proposal whose duplicate is still in flight.
    var double: UInt16 = 0
    var lastWrite: UInt8 = 0
    /// The newest write that a client has observed.
    var seen: UInt8 = 0
    /// Writes up to this one were lost with the last replica.
    var gone: UInt8 = 0
    /// The epoch that is to start empty; 0 if there is none, or a node already serves in it.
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

    /// Normalizes the world, so that indistinguishable worlds are equal.
    ///
    /// - Parameter ended: a bit for each node whose generation the log has fenced.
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
