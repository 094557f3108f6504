import CacheStore
import ClusterCore
import DequeModule

/// A session's replies, which are sent in the order of the requests.
///
/// An immediate reply is simply appended. A request that waits for another node reserves a slot (a *place*), and all
/// later replies wait behind it.
struct ReplyQueue: ~Copyable {
    /// A slot in the queue. Once the reply is ready, it gives the reply's range in `held`.
    struct ReplySlot {
        var start = 0
        var count = 0
        var isDone = false

        var end: Int { start + count }
    }

    /// The capacity for out-of-order replies that a busy session keeps, in bytes.
    static let heldBytesKept = 16 * 1024

    /// What is to be sent; the shell takes from the front. Append to it directly only while there are no places.
    var output = TransmitBuffer(capacity: 0)
    /// The number of slots in the queue.
    private(set) var placeCount = 0
    /// Pending requests that have no slot, because they get no reply.
    private(set) var silentCount = 0
    /// The slots, starting with the first reply that waits for another node.
    private(set) var places: Deque<ReplySlot> = []
    /// The number of the first place.
    private var firstPlace: UInt64 = 0
    /// Replies that wait for an earlier one, in order of completion.
    private(set) var held = ByteBuffer(capacity: 0)
    /// How many bytes of `held` have not been moved to the output yet.
    private(set) var heldBytes = 0

    /// The memory that the replies take.
    @inline(__always)
    var bufferedBytes: Int { output.buffer.count &+ held.count }

    /// Whether a reply would become output at once. Nil stands for a reply behind all others.
    func isNext(_ place: UInt64?) -> Bool { place.map { $0 == firstPlace } ?? (placeCount == 0) }

    /// The number that the next place gets.
    var nextPlace: UInt64 { firstPlace + UInt64(placeCount) }

    /// Whether all replies before that place have become output.
    func hasReached(_ place: UInt64) -> Bool { firstPlace >= place }

    /// Appends a reply after all others.
    mutating func write(_ body: (inout ByteBuffer) -> Void) {
        if placeCount == 0 {
            body(&output.buffer)
            return
        }
        let answer = hold(body)
        let last = placeCount - 1
        if places[last].isDone, places[last].end == answer.start {
            places[last].count += answer.count
        } else {
            places.append(answer)
            placeCount += 1
        }
    }

    /// Reserves the next slot for a pending request. `fill` must follow.
    mutating func reserve() -> UInt64 {
        places.append(ReplySlot())
        placeCount += 1
        return firstPlace + UInt64(placeCount - 1)
    }

    /// Writes a finished request's reply into its slot. Completed replies at the front of the queue become output.
    mutating func fill(_ place: UInt64, _ body: (inout ByteBuffer) -> Void) {
        let index = Int(place - firstPlace)
        guard index == 0 else {
            places[index] = hold(body)
            return
        }
        dropFirst()
        body(&output.buffer)
        releaseHeld()
    }

    mutating func beginSilent() { silentCount += 1 }

    mutating func endSilent() { silentCount -= 1 }

    @inline(__always)
    mutating func prefetchPlaces() { Prefetch.read(storageOf: &places) }

    /// Gives back what only a busy session needs; there must be no places.
    mutating func trim() {
        places = []
        held.removeAll(shrinkingTo: 0)
        if output.isEmpty { output.buffer.removeAll(shrinkingTo: 0) }
    }

    /// Frees the replies of a connection that is closed. No place may be filled afterwards.
    mutating func discard() {
        output.removeAll()
        held.removeAll(shrinkingTo: 0)
        heldBytes = 0
    }

    /// Buffers a reply until all earlier ones are complete.
    private mutating func hold(_ body: (inout ByteBuffer) -> Void) -> ReplySlot {
        let start = held.count
        body(&held)
        // An empty reply gets no offset, because that would become invalid when `held` is emptied.
        guard held.count > start else { return ReplySlot(isDone: true) }
        heldBytes += held.count - start
        return ReplySlot(start: start, count: held.count - start, isDone: true)
    }

    private mutating func dropFirst() {
        places.removeFirst()
        firstPlace += 1
        placeCount -= 1
    }

    /// Moves the completed replies at the front of the queue to the output.
    private mutating func releaseHeld() {
        while placeCount > 0, places[0].isDone {
            let first = places[0]
            if first.count > Self.heldBytesKept, first.count == held.count, output.isEmpty {
                swap(&output.buffer, &held)
            } else {
                output.buffer.append(UnsafeRawBufferPointer(rebasing: held.bytes[first.start..<first.end]))
            }
            heldBytes -= first.count
            dropFirst()
        }
        if heldBytes == 0 {
            held.removeAll(shrinkingTo: Self.heldBytesKept)
        } else if held.count - heldBytes > heldBytes + Self.heldBytesKept {
            packHeld()
        }
    }

    /// Compacts `held`, which would otherwise keep growing while some reply is always waiting.
    private mutating func packHeld() {
        var packed = ByteBuffer(capacity: heldBytes)
        for index in places.indices where places[index].isDone && places[index].count > 0 {
            let place = places[index]
            places[index].start = packed.count
            packed.append(UnsafeRawBufferPointer(rebasing: held.bytes[place.start..<place.end]))
        }
        held = packed
    }
}
