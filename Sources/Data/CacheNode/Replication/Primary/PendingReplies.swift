import CacheStore
import ClusterCore
import DequeModule
import PeerProtocol
import SliceTable

/// A reply that waits until the replicas have a write: either the client's own, which has been applied here, or another
/// one that the reply would reveal.
struct PendingAnswer {
    /// The stream position that the replicas must acknowledge.
    var position: UInt64
    /// The version of a write that replicas may lack until then.
    var version: UInt64
    var origin: Origin
    var reply: Reply
    var since: Instant
    /// The replica that replies directly to the coordinator once it has the write.
    var answerer: NodeSlot?
}

/// The replies of a shard that wait until the replicas have a write.
struct PendingReplies: ~Copyable {
    /// The replies of one slice, oldest first. It is stored in the `SliceState`, which a write has in the cache already.
    struct Queue {
        fileprivate var answers: Deque<PendingAnswer> = []
        /// A replica that has replied on the primary's behalf since it was last asked for an acknowledgement.
        fileprivate var delayingReplica: NodeSlot?

        var isEmpty: Bool { answers.isEmpty }
        var count: Int { answers.count }
        var first: PendingAnswer? { answers.first }

        /// Returns, once, the replica that replies in the primary's place and therefore delays its acknowledgements.
        mutating func takeDelayingReplica() -> NodeSlot? { delayingReplica.take() }

        /// Leaves the replies to the primary, because the replica may get their writes in a resync, which names no requester.
        mutating func forgetAnswerer(_ replica: NodeSlot) {
            for index in answers.indices where answers[index].answerer == replica { answers[index].answerer = nil }
        }

        /// Whether the positions never fall, and none is beyond `position`.
        func isOrdered(upTo position: UInt64) -> Bool {
            answers.last?.position ?? 0 <= position
                && zip(answers, answers.dropFirst()).allSatisfy { $0.position <= $1.position }
        }

        @inline(__always)
        mutating func prefetch() { Prefetch.read(storageOf: &answers) }
    }

    /// The slices whose replies wait. A slice stays listed for a while after its last reply has left.
    private(set) var waiting: [LocalSlice] = []
    private(set) var count = 0
    /// The bytes of the values in those replies.
    private(set) var valueBytes = 0
    /// For each slice the version of the oldest write that some replica may lack; `max` where there is none.
    private var underWay: SliceColumn<UInt64>
    private let countMax: Int
    private let readsAwaitReplicas: Bool
    private(set) var longestWaitNanoseconds: UInt64 = 0

    init(slices: Int, _ configuration: ReplicationConfiguration) {
        underWay = SliceColumn(repeating: .max, count: slices)
        countMax = configuration.pendingWritesMax
        readsAwaitReplicas = configuration.rules.readsAwaitReplicas
    }

    /// Whether another reply may wait.
    @inline(__always)
    var hasRoom: Bool { count < countMax }

    /// Whether the replicas have every write of the slice.
    @inline(__always)
    func isReplicated(_ local: LocalSlice) -> Bool { count == 0 || underWay[local] == .max }

    /// The version of the slice's oldest write that a replica may lack; `max` if there is none.
    @inline(__always)
    func oldestVersion(_ local: LocalSlice) -> UInt64 { underWay[local] }

    /// The same for the whole shard.
    func oldestVersion() -> UInt64 {
        var oldest = UInt64.max
        for local in waiting { oldest = min(oldest, underWay[local]) }
        return oldest
    }

    @inline(__always)
    func prefetch(_ local: LocalSlice) { underWay.prefetch(local) }

    /// Holds a reply until the slice's writes so far are replicated. `version` is one of the unacknowledged writes.
    mutating func suspend(
        _ slice: ShardSlice,
        _ version: UInt64,
        _ reply: Reply,
        _ origin: Origin,
        _ now: Instant,
        answerer: NodeSlot? = nil
    ) {
        if let answerer { slice.answers.delayingReplica = answerer }
        if slice.answers.isEmpty {
            waiting.append(slice.local)
            underWay[slice.local] = readsAwaitReplicas ? version : .max
        }
        let position = slice.watermark.position
        valueBytes += reply.valueBytes
        slice.answers.answers.append(
            PendingAnswer(
                position: position,
                version: version,
                origin: origin,
                reply: reply,
                since: now,
                answerer: answerer
            )
        )
        count += 1
    }

    /// Releases the replies whose writes all awaited replicas have. `replica` sent the acknowledgement. That needs a
    /// lease: without one, a node may learn late that a replica was fenced, and confirm a write that only it has.
    mutating func complete(
        _ slice: ShardSlice,
        by replica: NodeSlot?,
        _ peers: inout PeerDirectory,
        _ turn: inout Turn
    ) {
        guard !slice.answers.isEmpty, slice.mayAnswer, turn.mayServe else { return }
        let acknowledged = slice.acknowledgedPosition
        var completed = 0
        while let position = slice.answers.answers.first?.position, position <= acknowledged {
            let first = slice.answers.answers.removeFirst()
            completed += 1
            if valueBytes > 0 { valueBytes -= first.reply.valueBytes }
            let waited = turn.now.instant.nanoseconds(since: first.since)
            longestWaitNanoseconds = max(longestWaitNanoseconds, waited)
            if let replica { peers.recordWait(nanoseconds: waited, for: replica) }
            // Skip the reply only if the replica has sent it. One that was removed may not have.
            if let answerer = first.answerer, slice.has(answerer, upTo: first.position) { continue }
            turn.completions.append(Turn.Completion(origin: first.origin, reply: first.reply))
        }
        guard completed > 0 else { return }
        turn.useLease()
        count -= completed
        guard readsAwaitReplicas else { return }
        underWay[slice.local] = slice.answers.answers.first?.version ?? .max
    }

    /// Replies `unknown` to everything that waits in a slice, and returns the number of replies.
    mutating func abandon(_ slice: ShardSlice, _ turn: inout Turn) -> Int {
        let abandoned = slice.answers.count
        while let answer = slice.answers.answers.popFirst() {
            valueBytes -= answer.reply.valueBytes
            turn.completions.append(Turn.Completion(origin: answer.origin, reply: Reply(PeerReply.unknown.head)))
        }
        count -= abandoned
        underWay[slice.local] = .max
        return abandoned
    }

    /// Removes the slices from `waiting` that are known to have no replies without reading their states.
    mutating func unlistReplicated() {
        guard readsAwaitReplicas else { return }
        waiting.removeAll { underWay[$0] == .max }
    }

    /// Whether `waiting` and `oldestVersion` agree with the slice's queue.
    func isCurrent(_ slice: ShardSlice) -> Bool {
        guard let oldest = slice.answers.first?.version else { return underWay[slice.local] == .max }
        return underWay[slice.local] == (readsAwaitReplicas ? oldest : .max) && waiting.contains(slice.local)
    }

    /// Removes a slice without replies from `waiting`; the last slice takes its index.
    mutating func unlist(at index: Int) {
        waiting.swapAt(index, waiting.count - 1)
        waiting.removeLast()
    }
}
