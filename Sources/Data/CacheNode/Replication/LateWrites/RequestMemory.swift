import CacheStore
import ClusterCore
import DequeModule
import PeerProtocol

/// The outcomes of forwarded writes, for the deduplication of retries.
///
/// If a reply is lost with its connection or primary, the write is retried. It must not apply twice, because others may
/// have written in between. So the primary records each outcome, and so do its replicas, which may become primary. A
/// request that is not found was never executed, unless it is older than the records. A read that selected a winner is
/// recorded too, or no client would recompute the value.
struct RequestMemory: Sendable {
    /// How long outcomes are kept. No request is retried for this long.
    static let keptMilliseconds: UInt64 = 10_000

    /// Stands in place of a slice's number if more follows in a checkpoint.
    static let checkpointEnd = UInt16.max

    struct Entry: Sendable {
        let at: Instant
        let request: CarriedOut
        let slice: UInt16

        init(slice: Int, request: CarriedOut, at: Instant) {
            (self.at, self.request, self.slice) = (at, request, UInt16(truncatingIfNeeded: slice))
        }
    }

    /// An entry in the list of its slice. A restart resyncs thousands of slices, so none may scan all entries.
    private struct Link {
        let entry: Entry
        /// A resync has replaced the entry. It keeps its room until it is the oldest.
        var isReplaced = false
        /// How far back the slice's previous entry is. Beyond the oldest link if there is none.
        let distance: UInt32
    }

    private let entriesMax: Int
    private var links: Deque<Link>
    /// Links are numbered from 1 in the order of their arrival.
    private var firstNumber = 1
    /// For each slice, the number of its newest link, or 0.
    private var newest: [Int]
    /// The records are complete from this time on.
    private var knownSince = Instant(nanoseconds: 0)
    /// For each slice, since when its requests have been recorded.
    private var recordedSince: [Instant]
    private let firstSlice: Int

    init(slices: Range<Int>, entriesMax: Int) {
        self.entriesMax = entriesMax
        // Growing by steps would overshoot by up to a half.
        links = Deque(minimumCapacity: entriesMax)
        newest = Array(repeating: 0, count: slices.count)
        recordedSince = Array(repeating: Instant(nanoseconds: 0), count: slices.count)
        firstSlice = slices.lowerBound
    }

    /// Prefetches what `note` reads of a slice.
    @inline(__always)
    func prefetch(_ local: LocalSlice) {
        newest.withUnsafeBufferPointer { if let start = $0.baseAddress { Prefetch.read(start + local.offset) } }
    }

    mutating func note(_ entry: Entry) {
        while let first = links.first,
            links.count >= entriesMax || first.isReplaced
                || entry.at.milliseconds(since: first.entry.at) >= Self.keptMilliseconds
        {
            if !first.isReplaced { knownSince = max(knownSince, first.entry.at) }
            links.removeFirst()
            firstNumber += 1
        }
        let number = firstNumber + links.count
        let previous = exchange(&newest[Int(entry.slice) - firstSlice], with: number)
        links.append(Link(entry: entry, distance: UInt32(clamping: number - previous)))
    }

    /// - Parameter count: how many of the slice's latest entries are searched.
    func find(_ requestID: UInt64, slice: Int, among count: Int = .max) -> CarriedOut? {
        var (index, left) = (newest[slice - firstSlice] - firstNumber, count)
        while index >= 0, left > 0 {
            if links[index].entry.request.requestID == requestID { return links[index].entry.request }
            (index, left) = (index - Int(links[index].distance), left - 1)
        }
        return nil
    }

    /// The places of a slice's entries in `links`, newest first.
    private func indices(of slice: Int) -> [Int] {
        var indices: [Int] = []
        var index = newest[slice - firstSlice] - firstNumber
        while index >= 0 {
            indices.append(index)
            index -= Int(links[index].distance)
        }
        return indices
    }

    /// For how long every executed request of the slice has been recorded. An older request may have been forgotten.
    func knownMilliseconds(of slice: Int, now: Instant) -> UInt64 {
        now.milliseconds(since: max(knownSince, recordedSince[slice - firstSlice]))
    }

    /// Declares the outcome of the slice's earlier requests unknown, unless they are found.
    mutating func restart(_ slice: Int, at instant: Instant) { recordedSince[slice - firstSlice] = instant }

    /// Encodes what is known of a slice, oldest first, for the end of a resync. Times are sent as ages.
    func append(_ slice: Int, to buffer: inout ByteBuffer, now: Instant) {
        buffer.appendInteger(knownMilliseconds(of: slice, now: now))
        for index in indices(of: slice).reversed() {
            let entry = links[index].entry
            buffer.appendInteger(now.milliseconds(since: entry.at))
            entry.request.append(to: &buffer)
        }
    }

    /// Replaces a slice's records by those of the node that it is resynced from. Reads what `append` wrote.
    mutating func replace(_ slice: Int, from reader: inout ByteReader, now: Instant) throws(MalformedBytes) {
        for index in indices(of: slice) { links[index].isReplaced = true }
        newest[slice - firstSlice] = 0
        restart(slice, at: Self.moment(try reader.integer(), before: now))
        while reader.remaining > 0 { try noteEntry(of: slice, from: &reader, now: now) }
    }

    /// Encodes all slices. It must come last in its block, or be followed by `checkpointEnd`.
    func appendCheckpoint(to buffer: inout ByteBuffer, now: Instant) {
        for local in recordedSince.indices { buffer.appendInteger(knownMilliseconds(of: firstSlice + local, now: now)) }
        for link in links where !link.isReplaced {
            let entry = link.entry
            buffer.appendInteger(entry.slice)
            buffer.appendInteger(now.milliseconds(since: entry.at))
            entry.request.append(to: &buffer)
        }
    }

    /// Reads what `appendCheckpoint` wrote. The time in between is ignored, which claims less knowledge than there is.
    ///
    /// - Parameter part: the slices that were encoded. Those of other shards are skipped.
    mutating func restore(_ part: Range<Int>, from reader: inout ByteReader, now: Instant) throws(MalformedBytes) {
        for slice in part {
            let since = Self.moment(try reader.integer(), before: now)
            if newest.indices.contains(slice - firstSlice) { restart(slice, at: since) }
        }
        while reader.remaining > 0 {
            let slice = Int(try reader.integer(UInt16.self))
            if slice == Int(Self.checkpointEnd) { return }
            guard part.contains(slice) else { throw MalformedBytes() }
            try noteEntry(of: slice, from: &reader, now: now)
        }
    }

    private mutating func noteEntry(of slice: Int, from reader: inout ByteReader, now: Instant) throws(MalformedBytes) {
        let at = Self.moment(try reader.integer(), before: now)
        guard let request = try CarriedOut(&reader) else { throw MalformedBytes() }
        if newest.indices.contains(slice - firstSlice) { note(Entry(slice: slice, request: request, at: at)) }
    }

    private static func moment(_ ageMilliseconds: UInt64, before now: Instant) -> Instant {
        let age = min(ageMilliseconds, now.nanoseconds / 1_000_000)
        return Instant(nanoseconds: now.nanoseconds - age * 1_000_000)
    }
}
