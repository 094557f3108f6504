import CacheStore
import ClusterCore

/// Answers for a primary: may this key have changed since that moment?
///
/// The store cannot tell, because a refused write, an eviction and an expiry leave nothing in it. So this is a ring buffer
/// of a shard's latest writes, in which each entry links to the previous one of its slice. Where it does not reach back far
/// enough, the answer is yes.
///
/// Times are milliseconds of the monotonic clock. If that stops in a pause, writes seem more recent, which is safe.
struct RecentWrites: ~Copyable {
    private struct Entry {
        /// The low bits of the key's hash.
        var key: UInt32
        /// See `RequestFrame.writer`.
        var writer: UInt32
        /// The low bits of the time.
        var time: UInt32
        /// How far back the slice's previous entry is; 0 if there is none.
        var distance: UInt32
    }

    static let entryBytes = MemoryLayout<Entry>.stride
    /// See `HistorySize`.
    static let usualBytes = 2 << 20
    /// How many of a slice's entries are searched or passed on. The ones before them count as unknown.
    static let searchedMax = 1024
    /// How far back the entries reach that are passed on. No request waits longer.
    static let passedMilliseconds: UInt64 = 5000

    private let entries: UnsafeMutablePointer<Entry>
    private let capacity: UInt64
    /// Entries are numbered from 1.
    private var next: UInt64 = 1
    /// For each slice, the number of its newest entry, or 0.
    private var newest: SliceColumn<UInt64>
    /// For each slice, until when any key may have changed.
    private var unknownUntil: SliceColumn<UInt64>
    /// For each slice, whether no other node can have served it since `unknownUntil`.
    private var isComplete: SliceColumn<Bool>
    private var flushes = FlushTimes()
    /// The latest time of an entry that the ring has overwritten.
    private var overwrittenUntil: UInt64 = 0
    /// The latest time in the list. With it, a write that arrives in time needs no search.
    private var latest: UInt64 = 0

    /// - Parameter countMax: rounded down to a power of two.
    init(slices: Int, countMax: Int) {
        capacity = 1 << (63 - UInt64(max(1, countMax)).leadingZeroBitCount)
        entries = .allocate(capacity: Int(capacity))
        newest = SliceColumn(repeating: 0, count: slices)
        unknownUntil = SliceColumn(repeating: 0, count: slices)
        isComplete = SliceColumn(repeating: false, count: slices)
    }

    deinit { entries.deallocate() }

    @inline(__always)
    func prefetch(_ local: LocalSlice) { newest.prefetch(local) }

    // MARK: - Changes

    /// Records a write of a key, whether or not it was refused.
    @inline(__always)
    mutating func note(_ hash: UInt64, by writer: UInt32, _ local: LocalSlice, now: UInt64) {
        // Another worker may have read the clock later and written earlier.
        latest = max(latest, now)
        append(key: UInt32(truncatingIfNeeded: hash), writer: writer, time: latest, local)
    }

    @inline(__always)
    private mutating func append(key: UInt32, writer: UInt32, time: UInt64, _ local: LocalSlice) {
        let entry = entries + Int(truncatingIfNeeded: next & (capacity &- 1))
        // An entry is read before it is overwritten, and has left the caches since the last round.
        Prefetch.read(entries + Int(truncatingIfNeeded: (next &+ 8) & (capacity &- 1)))
        if next > capacity { overwrittenUntil = max(overwrittenUntil, self.time(of: entry.pointee)) }
        let distance = newest[local] == 0 ? 0 : UInt32(clamping: next &- newest[local])
        entry.pointee = Entry(key: key, writer: writer, time: UInt32(truncatingIfNeeded: time), distance: distance)
        newest[local] = next
        next &+= 1
    }

    /// Records that any key of the slice may have changed.
    mutating func noteAll(_ local: LocalSlice, now: UInt64) {
        latest = max(latest, now)
        (newest[local], unknownUntil[local]) = (0, latest)
    }

    /// Records that the matching keys may have changed, in any slice.
    mutating func noteFlush(_ filter: FlushFilter, now: UInt64) {
        latest = max(latest, now)
        flushes.note(filter, at: latest)
    }

    /// Another node may serve the slice from now on.
    mutating func endService(_ local: LocalSlice) { isComplete[local] = false }

    /// This node serves the slice. Unless it has the previous primary's list, any key may have changed until now.
    mutating func beginService(_ local: LocalSlice, now: UInt64) {
        if !isComplete[local] { noteAll(local, now: now) }
        isComplete[local] = true
    }

    // MARK: - Queries

    /// Whether the key may have changed at `moment` or later. Writes of `writer` do not count, unless that is 0.
    @inline(__always)
    func hasChanged(
        _ hash: UInt64,
        key: UnsafeRawBufferPointer,
        _ local: LocalSlice,
        since moment: UInt64,
        ignoring writer: UInt32
    ) -> Bool {
        latest >= moment
            && (search(UInt32(truncatingIfNeeded: hash), local, since: moment, ignoring: writer)
                || flushes.contains(key, since: moment))
    }

    /// Whether the list has a write of the key from `moment` or later. Unlike `hasChanged`, it says no in doubt.
    func hasSeen(_ hash: UInt64, _ local: LocalSlice, since moment: UInt64) -> Bool {
        var isFound = false
        _ = walk(local, backTo: moment) { if $0.key == UInt32(truncatingIfNeeded: hash) { isFound = true } }
        return isFound
    }

    @inline(never)
    private func search(_ key: UInt32, _ local: LocalSlice, since moment: UInt64, ignoring writer: UInt32) -> Bool {
        var isFound = false
        let unknown = walk(local, backTo: moment) { entry in
            if entry.key == key, writer == 0 || entry.writer != writer { isFound = true }
        }
        return isFound || unknown >= moment
    }

    /// Visits a slice's entries from the newest back to `moment`. Returns until when writes may have been left out.
    private func walk(_ local: LocalSlice, backTo moment: UInt64, _ visit: (Entry) -> Void) -> UInt64 {
        var (number, count) = (newest[local], 0)
        while number != 0 {
            guard next - number <= capacity else { return max(overwrittenUntil, unknownUntil[local]) }
            let entry = entries[Int(number & (capacity - 1))]
            guard time(of: entry) >= moment, count < Self.searchedMax else { return time(of: entry) }
            visit(entry)
            (number, count) = (entry.distance == 0 ? 0 : number - UInt64(entry.distance), count + 1)
        }
        return unknownUntil[local]
    }

    /// An entry that is older than 49 days seems more recent.
    @inline(__always)
    private func time(of entry: Entry) -> UInt64 { latest &- UInt64(UInt32(truncatingIfNeeded: latest) &- entry.time) }

    // MARK: - For the next primary

    /// Encodes the list of a slice that this node has served until now. Times are sent as ages. A flush by prefix is passed on
    /// as a change of all keys.
    ///
    ///     age up to which the list is complete u32, count u16, for each write: low half of its hash u32, writer u32, age u32
    func append(_ local: LocalSlice, to buffer: inout ByteBuffer, now: UInt64) {
        let now = max(now, latest)
        var list: [Entry] = []
        let unknown = walk(local, backTo: now - min(now, Self.passedMilliseconds)) { list.append($0) }
        buffer.appendInteger(UInt32(clamping: now - max(unknown, flushes.latest)))
        buffer.appendInteger(UInt16(list.count))
        for entry in list.reversed() {
            for field in [entry.key, entry.writer, UInt32(now - time(of: entry))] { buffer.appendInteger(field) }
        }
    }

    /// Reads past what `append` wrote.
    static func skip(_ reader: inout ByteReader) throws(MalformedBytes) {
        _ = try reader.integer(UInt32.self)
        _ = try reader.bytes(3 * MemoryLayout<UInt32>.size * Int(reader.integer(UInt16.self)))
    }

    /// Reads what `append` wrote. The time in between is ignored, so the writes seem more recent.
    mutating func replace(_ local: LocalSlice, from reader: inout ByteReader, now: UInt64) throws(MalformedBytes) {
        latest = max(latest, now)
        let now = latest
        func moment(_ age: UInt32) -> UInt64 { now - min(now, ClockRates.atLeast(UInt64(age))) }
        noteAll(local, now: now)
        let unknown = moment(try reader.integer())
        for _ in 0..<(try reader.integer(UInt16.self)) {
            let (key, writer) = (try reader.integer(UInt32.self), try reader.integer(UInt32.self))
            append(key: key, writer: writer, time: max(unknown, moment(try reader.integer())), local)
        }
        (unknownUntil[local], isComplete[local]) = (unknown, true)
    }
}
