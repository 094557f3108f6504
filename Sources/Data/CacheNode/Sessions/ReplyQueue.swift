import CacheStore
import ClusterCore
import DequeModule

/// A session's answers, which leave in the order of the requests.
///
/// What can be answered at once is written behind what is there; what waits for another node gets a place, and everything
/// behind it waits with it.
struct ReplyQueue: ~Copyable {
    /// A place in the row of answers: where in `held` the answer lies, once it is there.
    struct ReplySlot {
        var start = 0
        var count = 0
        var isDone = false

        var end: Int { start + count }
    }

    /// Room for answers before their turn that a session keeps while it is busy, in bytes.
    static let heldBytesKept = 16 * 1024

    /// What is to be sent; the shell takes from the front. Append to it directly only while there are no places.
    var output = TransmitBuffer(capacity: 0)
    /// How many places there are.
    private(set) var placeCount = 0
    /// Requests under way that have no place, since their client wants to hear nothing.
    private(set) var silentCount = 0
    /// The row of answers, from the first one that waits for another node.
    private(set) var places: Deque<ReplySlot> = []
    /// The number of the first place.
    private var firstPlace: UInt64 = 0
    /// Answers that came before their turn, in the order in which they came.
    private(set) var held = ByteBuffer(capacity: 0)
    /// How many bytes of `held` have not had their turn.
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

    /// Appends an answer behind all others.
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

    /// Takes a place behind all answers for a request that waits. `fill` must follow.
    mutating func reserve() -> UInt64 {
        places.append(ReplySlot())
        placeCount += 1
        return firstPlace + UInt64(placeCount - 1)
    }

    /// Completes the place of a request that has ended; what is complete at the front becomes output.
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

    /// Keeps an answer until its turn comes.
    private mutating func hold(_ body: (inout ByteBuffer) -> Void) -> ReplySlot {
        let start = held.count
        body(&held)
        // One that is empty has no place there, and none to lose when the others have had their turn.
        guard held.count > start else { return ReplySlot(isDone: true) }
        heldBytes += held.count - start
        return ReplySlot(start: start, count: held.count - start, isDone: true)
    }

    private mutating func dropFirst() {
        places.removeFirst()
        firstPlace += 1
        placeCount -= 1
    }

    /// Moves answers whose turn has come to the output.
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

    /// Gives back the room of answers that had their turn, while others always wait.
    private mutating func packHeld() {
        var packed = ByteBuffer(capacity: heldBytes)
        for index in places.indices where places[index].isDone {
            let place = places[index]
            places[index].start = packed.count
            packed.append(UnsafeRawBufferPointer(rebasing: held.bytes[place.start..<place.end]))
        }
        held = packed
    }
}
