package import ClusterCore
import DequeModule
import PeerProtocol

// A memcached that has crashed returns empty. A cluster returns from an outage with its items, among them those that
// clients failed to delete meanwhile. So the coordinator keeps such deletes and carries them out later (`DeleteKeeper`). The
// primary spares items that were written since (`ItemAge`).

/// A delete that has failed.
package struct KeptDelete: Hashable, Sendable {
    /// The list's own memory for an entry.
    private static let overheadBytes = 200

    /// When the client's request arrived. The monotonic clock is the same for the next process.
    let receivedAt: Instant
    /// A whole request frame, with the tenant in its key and with its conditions.
    private let frame: [UInt8]

    init(_ frame: RequestFrame, receivedAt: Instant) {
        (self.frame, self.receivedAt) = (frame.encoded, receivedAt)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        receivedAt = Instant(nanoseconds: try reader.integer())
        let bytes = try reader.block()
        guard let (_, body, _) = try Frame.next(in: bytes), try RequestFrame(body).isKeptDelete else {
            throw MalformedBytes()
        }
        frame = Array(bytes)
    }

    /// Other releases read this, so fields may only be appended.
    package func append(to buffer: inout ByteBuffer) {
        buffer.appendInteger(receivedAt.nanoseconds)
        buffer.appendBlock { $0.append(frame) }
    }

    func withFrame<Result>(_ body: (RequestFrame) -> Result) -> Result {
        frame.withUnsafeBytes { body(RequestFrame(ownFrame: $0)) }
    }

    fileprivate var bytes: Int { Self.overheadBytes + frame.count }

    /// Whether this delete makes an earlier one unnecessary.
    fileprivate func covers(_ earlier: KeptDelete) -> Bool {
        withFrame { new in
            earlier.withFrame { old in
                let isSame =
                    (new.parameters, new.unique, new.exptime, new.flags)
                    == (old.parameters, old.unique, old.exptime, old.flags)
                return earlier.receivedAt <= receivedAt && new.key.elementsEqual(old.key)
                    && (isSame || new.parameters.options.isEmpty)
            }
        }
    }
}

/// The shell's lock around `KeptDeletes`. No other is taken under it.
package protocol KeptDeletesLock: AnyObject, Sendable {
    /// The value passed to the last `unlock`. It is read without the lock, once for each batch of requests.
    var isListEmpty: Bool { get }
    func lock()
    func unlock(isListEmpty: Bool)
}

/// The failed deletes of a process. All workers share them, because none may serve their keys.
///
/// Sendable although it is mutable: every access holds `lock`, or the caller is alone because that is nil.
package final class KeptDeletes: @unchecked Sendable {
    package struct Statistics: Hashable, Sendable {
        package var count = 0
        package var bytes = 0
        package var bytesMax = 0
        /// How many deletes have been kept so far, and how many were dropped.
        package var kept: UInt64 = 0
        package var dropped: UInt64 = 0
        /// When the last delete was dropped, also by an earlier process.
        package var droppedAt: Instant?
    }

    /// What a hot restart passes on.
    package struct Contents: Sendable {
        package var deletes: [KeptDelete] = []
        package var droppedAt: Instant?

        package init() {}
    }

    /// The deletes of one hash, which are carried out one at a time.
    private struct Entry {
        /// The deletes, oldest first. The list is never empty.
        var deletes: [KeptDelete] = []
        /// Whether a worker is carrying out the first.
        var isClaimed = false
        var isQueued = false
    }

    /// After a dropped delete, `status` advises a flush for this long or until one is done.
    package static let adviceMilliseconds: UInt64 = 3_600_000
    /// How many hashes one `claim` looks at.
    private static let visitsMax = 1024

    private let lock: (any KeptDeletesLock)?
    private var entries: [UInt64: Entry] = [:]
    /// Has the hash of every entry that is not claimed.
    private var queue: Deque<UInt64> = []
    private var sums = Statistics()

    package init(bytesMax: Int, inherited: Contents = Contents(), lock: (any KeptDeletesLock)?) {
        self.lock = lock
        // A lower limit than the previous process's applies only to new deletes.
        sums.bytesMax = .max
        for delete in inherited.deletes { add(delete, now: delete.receivedAt) }
        (sums.bytesMax, sums.kept, sums.droppedAt) = (bytesMax, 0, inherited.droppedAt)
    }

    /// A quarter of the workers' buffer memory, which the links do not need in an outage.
    package static func bytesMax(workers: Int, _ buffers: BufferLimits) -> Int { workers * buffers.entryBacklogBytes }

    package var statistics: Statistics { locked { sums } }

    package var contents: Contents {
        locked {
            var contents = Contents()
            contents.deletes = entries.keys.sorted().flatMap { entries[$0]?.deletes ?? [] }
            contents.droppedAt = sums.droppedAt
            return contents
        }
    }

    @inline(__always)
    var isEmpty: Bool { lock?.isListEmpty ?? (sums.count == 0) }

    func contains(_ hash: UInt64) -> Bool { locked { entries[hash] != nil } }

    /// Keeps a delete, or counts it as dropped if the list is full.
    func add(_ delete: KeptDelete, now: Instant) {
        let hash = delete.withFrame { KeyHash.hash($0.key) }
        locked {
            var entry = entries.removeValue(forKey: hash) ?? Entry()
            defer { store(entry, hash) }
            let bytesBefore = sums.bytes
            while entry.deletes.count > (entry.isClaimed ? 1 : 0), let last = entry.deletes.last, delete.covers(last) {
                account(entry.deletes.removeLast(), -1)
            }
            guard sums.bytes + delete.bytes <= max(sums.bytesMax, bytesBefore) else {
                (sums.dropped, sums.droppedAt) = (sums.dropped + 1, now)
                return
            }
            entry.deletes.append(delete)
            account(delete, 1)
            sums.kept += 1
        }
    }

    /// A delete could not be kept, or not be carried out.
    func countDrop(now: Instant) { locked { (sums.dropped, sums.droppedAt) = (sums.dropped + 1, now) } }

    /// Takes deletes whose slices are served. They stay in the list, and each needs a `release`.
    ///
    /// - Parameter wanted: the hashes that go first.
    func claim(countMax: Int, wanted: [UInt64], isServed: (_ slice: Int) -> Bool) -> [KeptDelete] {
        locked {
            var claimed: [KeptDelete] = []
            func claim(_ hash: UInt64) {
                guard let entry = entries[hash], !entry.isClaimed else { return }
                entries[hash]?.isClaimed = true
                claimed.append(entry.deletes[0])
            }
            for hash in wanted where claimed.count < countMax && isServed(Slice.index(of: hash)) { claim(hash) }
            for _ in 0..<min(queue.count, Self.visitsMax) where claimed.count < countMax {
                let hash = queue.removeFirst()
                if isServed(Slice.index(of: hash)) {
                    entries[hash]?.isQueued = false
                    claim(hash)
                } else {
                    queue.append(hash)
                }
            }
            return claimed
        }
    }

    /// - Parameter isDone: false if the delete has failed again.
    func release(_ hash: UInt64, isDone: Bool) {
        locked {
            guard var entry = entries.removeValue(forKey: hash) else { preconditionFailure("\(hash) is not claimed") }
            entry.isClaimed = false
            if isDone { account(entry.deletes.removeFirst(), -1) }
            store(entry, hash)
            // Frees the deletes' memory.
            if entries.isEmpty { (entries, queue) = ([:], []) }
        }
    }

    private func store(_ entry: Entry, _ hash: UInt64) {
        guard !entry.deletes.isEmpty else { return }
        if !entry.isQueued { queue.append(hash) }
        entries[hash] = Entry(deletes: entry.deletes, isClaimed: entry.isClaimed, isQueued: true)
    }

    private func account(_ delete: KeptDelete, _ sign: Int) {
        (sums.count, sums.bytes) = (sums.count + sign, sums.bytes + sign * delete.bytes)
    }

    private func locked<Result>(_ body: () -> Result) -> Result {
        lock?.lock()
        defer { lock?.unlock(isListEmpty: sums.count == 0) }
        return body()
    }
}
