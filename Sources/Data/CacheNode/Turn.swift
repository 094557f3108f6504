import CacheStore
package import ClusterCore
package import PeerProtocol

/// The current time and lease state, as passed to each call.
package struct Context: Sendable {
    package var now: Now
    /// Until when this node may serve.
    package var leaseUntil: Instant
    /// False between a pause and the next lease, and while `hasHostClockFailed`.
    package var mayUsePermits = true
    /// The host's clock does not answer, so a pause could go unnoticed.
    package var hasHostClockFailed = false
    /// The thread's latest reading of the monotonic clock. `now` is that at the start of the iteration.
    package var readAt = Instant(nanoseconds: 0)
    /// The machine's wall clock at that reading, plus `HostReading.offsetMilliseconds`. Only differences have a meaning.
    package var wallMilliseconds: UInt64 = 0
    /// See `ClockSetting.pausedMilliseconds`.
    package var pausedMilliseconds: UInt64 = 0

    package init(now: Now, leaseUntil: Instant) {
        self.now = now
        self.leaseUntil = leaseUntil
    }

    package var mayServe: Bool { now.instant < leaseUntil }

    /// No earlier than the arrival of the input that is being handled, to within a kernel tick.
    var latestInstant: Instant { max(now.instant, readAt) }

    var monotonicMilliseconds: UInt64 { latestInstant.nanoseconds / 1_000_000 }

    /// This process's *steady time*, which never pauses or goes back, but may jump forwards.
    var steadyMilliseconds: UInt64 { monotonicMilliseconds &+ pausedMilliseconds }
}

/// The input and output of pure code in one event-loop iteration: the time, and the resulting frames to other nodes,
/// replies to clients and signals for the control plane. The shell sets the time before each call. It drains the output
/// after every iteration, before it waits again, and keeps the buffers' capacity.
package struct Turn: ~Copyable {
    package var context: Context
    /// Where a frame goes.
    package enum Target: Hashable, Sendable {
        /// To a member, over the connection on which this thread sends it requests.
        case peer(PeerNumber)
        /// Back over the connection that a frame came on.
        case link(UInt32)
        /// Over the connection on which that worker of the member sends its requests.
        case caller(PeerNumber, worker: UInt8)
    }

    package struct Send {
        package var target: Target
        package var start: Int
        package var end: Int
        /// Whether it is sent in this iteration. Otherwise it goes with the next urgent frame, or after
        /// `patienceMilliseconds`.
        package var isUrgent = true
    }

    /// How long a frame that is not urgent waits for another one to the same node, at most.
    package static let patienceMilliseconds: UInt64 = 1

    /// The most room for frames that is kept between turns.
    private static let keptBytesMax = 256 * 1024
    /// From this size on, copying frames costs more than a new buffer and a system call.
    private static let blockBytesMin = 32 * 1024

    /// An answer to a request that waited.
    package struct Completion: Sendable {
        package var origin: Origin
        package var reply: Reply
        /// Set if this node responds to a gateway as a replica. Of `origin`, only the id counts then.
        var gateway: GatewayCaller?

        init(origin: Origin, reply: Reply, gateway: GatewayCaller? = nil) {
            (self.origin, self.reply, self.gateway) = (origin, reply, gateway)
        }

        /// Which of the node's workers takes it.
        package func worker(of count: Int) -> Int { gateway?.nodeWorker(of: count) ?? Int(origin.worker) % count }
    }

    /// The expiry of the lease under which something was last answered. The shell checks it before it sends the replies, and
    /// resets it.
    package var usedLeaseUntil: Instant?
    /// The record that has just been read from the disk, while the requests that have waited for it are executed again.
    var diskRecord: DiskRecord?
    /// The version of what the last `ShardPlane.execute` has written; 0 if it changed nothing.
    var writtenVersion: UInt64 = 0
    package var bytes = ByteBuffer(capacity: 4096)
    package var sends: [Send] = []
    package var completions: [Completion] = []
    package var signals: [ReplicationSignal] = []
    /// What earlier turns have left unsent.
    package var backlog = LinkBacklog()
    /// Wraps around. It begins at half a step, so that the count of steps is rounded to the nearest.
    private var hits = KeySampler.hitStep / 2

    package init(_ context: Context) {
        self.context = context
    }

    var now: Now { context.now }
    var mayServe: Bool { context.mayServe }

    @inline(__always)
    mutating func useLease() { usedLeaseUntil = context.leaseUntil }

    package var isEmpty: Bool { sends.isEmpty && completions.isEmpty && signals.isEmpty }

    /// Counts a hit; true for one in `KeySampler.hitStep`.
    @inline(__always)
    mutating func completesHitStep() -> Bool {
        hits &+= 1
        return hits.isMultiple(of: KeySampler.hitStep)
    }

    /// Unsent bytes for all nodes, those of this turn included.
    @inline(__always)
    var unsentBytes: Int { backlog.totalBytes &+ bytes.count }

    /// Whether the link to a node has reached a limit. Frames of this turn count for every node. With many links, each one
    /// that has a backlog counts as congested once all together have twice the limit.
    func isCongested(_ peer: PeerNumber, limit: Int) -> Bool {
        let waiting = backlog.bytes(for: peer)
        return waiting + bytes.count >= limit || (waiting > 0 && unsentBytes >= 2 * limit)
    }

    /// Appends a frame that `write` appends whole.
    package mutating func send(to target: Target, isUrgent: Bool = true, _ write: (inout ByteBuffer) -> Void) {
        let start = bytes.count
        write(&bytes)
        sends.append(Send(target: target, start: start, end: bytes.count, isUrgent: isUrgent))
    }

    package mutating func send(_ message: ControlMessage, to peer: PeerNumber) {
        send(to: .peer(peer)) { message.append(to: &$0) }
    }

    /// Swaps the completions for an empty list, whose capacity is reused.
    package mutating func exchangeCompletions(with list: inout [Completion]) {
        precondition(list.isEmpty, "\(list.count) answers would be lost")
        swap(&completions, &list)
    }

    /// Whether the shell should take the frames now: the last is too large to copy, or the next large one would have to copy
    /// them all to make room.
    @inline(__always)
    package var hasManyBytes: Bool {
        bytes.count >= Self.blockBytesMin
            && (bytes.count >= Self.keptBytesMax / 2
                || sends.last.map { $0.end - $0.start >= Self.blockBytesMin } == true)
    }

    /// Removes the last sends that have one target, if they fill enough of the buffer to be sent from there. The shell copies
    /// the other frames, and then calls `takeBytes`.
    ///
    /// - Returns: where the removed frames start.
    package mutating func removeBlock() -> Int? {
        var (start, count) = (bytes.count, 0)
        for send in sends.reversed() {
            guard send.target == sends.last?.target, send.end == start else { break }
            (start, count) = (send.start, count + 1)
        }
        guard bytes.count - start >= max(Self.blockBytesMin, bytes.capacityBytes / 4) else { return nil }
        sends.removeLast(count)
        return start
    }

    package mutating func takeBytes() -> ByteBuffer { exchange(&bytes, with: ByteBuffer(capacity: 4096)) }

    package mutating func removeFrames() {
        bytes.removeAll()
        if bytes.capacityBytes > Self.keptBytesMax { bytes.removeAll(shrinkingTo: 4096) }
        sends.removeAll(keepingCapacity: true)
    }

    package mutating func removeAll() {
        removeFrames()
        if !completions.isEmpty { completions.removeAll(keepingCapacity: true) }
        if !signals.isEmpty { signals.removeAll(keepingCapacity: true) }
    }
}
