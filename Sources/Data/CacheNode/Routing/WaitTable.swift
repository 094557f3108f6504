import ClusterCore

/// Why a request cannot be attempted now.
enum WaitReason: Hashable {
    /// No reachable node serves its slice.
    case primary
    /// The node has refused it at one of its limits. `PeerNumber.none` stands for this node.
    case primaryRoom(PeerNumber)
    /// Too many bytes of large values are in flight to or from that node.
    case window(PeerNumber)
    /// The same for a read that the node has refused before. It goes first, and keeps its deadline.
    case windowAgain(PeerNumber)
    /// Its client has no room for the value. It does not time out.
    case clientRoom
    /// Its item is on disk. Keys with one hash share a wake, after which each waits anew.
    case record(hash: UInt64)
    /// Another client is refilling its key.
    case refill(hash: UInt64)
    /// Another read is fetching its value for the near cache.
    case fetch(leader: UInt64)
    /// Gateways may still read its key locally.
    case holders(hash: UInt64)
    /// A failed delete of its key has to be carried out first.
    case keptDelete
    /// An earlier request of its caller has to go first; see `KeyOrder`. It does not time out.
    case earlierRequest
    /// The next step of an attempt in `FailoverReads` is not due yet.
    case replicaStep(attempt: UInt64)

    /// Whether only its caller's memory limits such waits.
    var isChargedToCaller: Bool {
        switch self {
        case .clientRoom, .earlierRequest: true
        default: false
        }
    }
}

/// Who waits. A waiter keeps nothing that it has found, so it cannot outlive a delete, a flush, a handoff or a lease.
enum Waiter {
    /// A request in `OpenRequests`.
    case request(id: UInt64)
    /// An attempt in `FailoverReads`.
    case failover(attempt: UInt64)
    /// Another process's request, as a whole frame, or without one if it is to be returned to its coordinator.
    case remote(RemoteCaller, id: UInt64, frame: [UInt8]?)
}

/// All that waits at a worker: a queue for each reason, and one of those that have been woken.
///
/// memcached suspends flash reads and proxied requests through one record in the same way (`io_pending_t`).
struct WaitTable {
    /// Names a wait until it is removed.
    typealias Row = Int32

    struct Wait {
        let waiter: Waiter
        let reason: WaitReason
        /// When it is woken at the latest.
        var until = Instant.distantFuture
        /// What it counts for in `bytes`.
        var bytes = 0
    }

    private struct Slot {
        var wait: Wait
        /// Orders the waits by age; 0 once it has been woken or removed.
        var serial: UInt64
        var previous: Row?
        var next: Row?
    }

    private struct Queue {
        var first: Row?
        var last: Row?
        var count = 0
    }

    /// What a waiting request takes, apart from its frame and its value.
    static let waiterBytes = 512

    private var slots: [Slot] = []
    private var free: [Row] = []
    /// None is empty.
    private var queues: [WaitReason: Queue] = [:]
    private var woken = Queue()
    private var lastSerial: UInt64 = 0
    /// No `until` in `queues` is earlier.
    private var dueAt = Instant.distantFuture
    private(set) var count = 0
    private(set) var bytes = 0
    /// The same for `Waiter.remote` alone.
    private(set) var remote = (count: 0, bytes: 0)

    /// When `takeWoken` may have something, after `wakeDue`.
    @inline(__always)
    var nextDeadline: Instant { woken.count > 0 ? Instant(nanoseconds: 0) : dueAt }

    subscript(row: Row) -> Wait { slots[Int(row)].wait }

    // These three leave out what has been woken.
    func count(of reason: WaitReason) -> Int { queues[reason]?.count ?? 0 }
    func first(of reason: WaitReason) -> Row? { queues[reason]?.first }
    func forEach(_ reason: WaitReason, _ body: (Waiter) -> Void) {
        var next = first(of: reason)
        while let row = next {
            body(self[row].waiter)
            next = slots[Int(row)].next
        }
    }

    @discardableResult
    mutating func add(_ wait: Wait) -> Row {
        lastSerial += 1
        let (row, slot) = (free.popLast() ?? Row(slots.count), Slot(wait: wait, serial: lastSerial))
        if row == slots.count { slots.append(slot) } else { slots[Int(row)] = slot }
        Self.link(row, to: &queues[wait.reason, default: Queue()], &slots)
        dueAt = min(dueAt, wait.until)
        account(wait, 1)
        return row
    }

    @discardableResult
    mutating func remove(_ row: Row) -> Wait {
        unlink(row)
        let wait = exchange(&slots[Int(row)].wait, with: Wait(waiter: .request(id: 0), reason: .primary))
        account(wait, -1)
        free.append(row)
        if count == 0 {
            // A burst must not lengthen the later passes of `wakeDue`.
            slots.removeAll(keepingCapacity: true)
            free.removeAll(keepingCapacity: true)
            dueAt = .distantFuture
        }
        return wait
    }

    mutating func wake(_ row: Row) {
        unlink(row)
        Self.link(row, to: &woken, &slots)
    }

    /// Wakes all that wait for this reason, oldest first.
    mutating func wake(_ reason: WaitReason) {
        while let row = first(of: reason) { wake(row) }
    }

    /// The same for those whose time has come.
    mutating func wakeDue(now: Instant) {
        guard dueAt <= now else { return }
        var due: [(serial: UInt64, row: Row)] = []
        dueAt = .distantFuture
        for index in slots.indices where slots[index].serial != 0 {
            let until = slots[index].wait.until
            if until <= now { due.append((slots[index].serial, Row(index))) } else { dueAt = min(dueAt, until) }
        }
        for (_, row) in due.sorted(by: { $0.serial < $1.serial }) { wake(row) }
    }

    mutating func takeWoken() -> Wait? { woken.first.map { remove($0) } }

    private mutating func account(_ wait: Wait, _ sign: Int) {
        (count, bytes) = (count + sign, bytes + sign * wait.bytes)
        if case .remote = wait.waiter { remote = (remote.count + sign, remote.bytes + sign * wait.bytes) }
    }

    private static func link(_ row: Row, to queue: inout Queue, _ slots: inout [Slot]) {
        (slots[Int(row)].previous, slots[Int(row)].next) = (queue.last, nil)
        if let last = queue.last { slots[Int(last)].next = row } else { queue.first = row }
        (queue.last, queue.count) = (row, queue.count + 1)
    }

    private mutating func unlink(_ row: Row) {
        let (previous, next, reason) = (slots[Int(row)].previous, slots[Int(row)].next, slots[Int(row)].wait.reason)
        let isWoken = exchange(&slots[Int(row)].serial, with: 0) == 0
        var queue = isWoken ? woken : queues[reason, default: Queue()]
        if let previous { slots[Int(previous)].next = next } else { queue.first = next }
        if let next { slots[Int(next)].previous = previous } else { queue.last = previous }
        queue.count -= 1
        if isWoken { woken = queue } else { queues[reason] = queue.count > 0 ? queue : nil }
    }
}
