import Accounts
package import ClusterCore
import DequeModule
import MemcacheProtocol
import PeerProtocol

/// One client's conversation: bytes in, bytes out, so that any transport can carry it.
///
/// Answers leave in the order of the requests. What can be answered at once is written behind what is there; what waits
/// for another node gets a place, and everything behind it waits with it.
package final class ClientSession {
    /// A place in the row of answers: where in `State.held` the answer lies, once it is there.
    struct Place {
        var start = 0
        var count = 0
        var isDone = false

        var end: Int { start + count }
    }

    /// A multi-get that is answered in part: where it goes on.
    struct Remainder {
        var command = Request.Command.get
        var exptime: Int64 = 0
        /// Where the next key starts, where the last one ends, and where the next request starts, from the start of
        /// the request. Nothing remains where `length` is 0.
        var keyOffset = 0
        var keysEnd = 0
        var length = 0
    }

    /// What every request reads and writes, in memory of its own: a stored property of a class would be checked for
    /// overlapping accesses each time, at several times the price of the access.
    struct State: ~Copyable {
        var parser: RequestParser
        /// What is to be sent; the shell takes from the front.
        var output = TransmitBuffer(capacity: 0)
        /// The row of answers, from the first one that waits for another node.
        var places: Deque<Place> = []
        /// How many places there are.
        var placeCount = 0
        /// The number of the first place.
        var firstPlace: UInt64 = 0
        /// Answers that came before their turn, in the order in which they came.
        var held = ByteBuffer(capacity: 0)
        /// How many bytes of `held` have not had their turn.
        var heldBytes = 0
        /// Writes on their way to other nodes, and flushes.
        var outstandingCount = 0
        /// A bit for each of those writes, by its slice, until all have ended: most requests need not look at `outstanding`.
        var outstandingBits: UInt64 = 0
        /// Requests under way that have no place, since their client wants to hear nothing.
        var silentCount = 0
        /// Flushes under way: what comes after one must not be flushed by it.
        var flushCount = 0
        /// When a request was given up last: what comes right after it has waited as long.
        var gaveUpAt = Instant(nanoseconds: 0)
        /// Until when the output waits for the answers behind it; nil where it does not.
        var corkedUntil: Instant?
        var remainder = Remainder()
        var wantsResume = false
        var waitsForRequest = false
        var isClosing = false
        var isGone = false
        /// Whether the data plane has listed it for the shell.
        var isListed = false
        var login = LoginState.done
        var rights = Rights.all
        /// Some right is missing: each request is looked at.
        var isRestricted = false
        /// The number of the client's tenant; 0 is none. See `StoredKey`.
        var tenant: UInt32 = 0
        /// Where its requests are counted; nil: among those of clients without a tenant.
        var account: UnsafeMutablePointer<CommandCounters>?

        init(parser: RequestParser) {
            self.parser = parser
        }

        /// Whether nothing of the client's waits or is to be sent, and more input can be taken now.
        var isAtRest: Bool {
            placeCount == 0 && outstandingCount == 0 && silentCount == 0 && remainder.length == 0 && output.isEmpty
                && !wantsResume
                && !waitsForRequest && !isClosing && login == .done
        }

        /// Whether more input can be taken now.
        var hasRoom: Bool {
            placeCount < ClientSession.placesMax && output.unsentBytes < ClientSession.outputBytesMax
        }
    }

    /// Room for answers before their turn that a session keeps while it is busy, in bytes.
    static let heldBytesKept = 16 * 1024
    /// Answers that wait for another node, at most; beyond it the session stops reading.
    package static let placesMax = 4096
    /// Bytes of answers that the client has not taken, at most, and the answer with which they pass it; beyond it the
    /// session takes no more requests. More is memory for each client that does not read; less is more system calls
    /// for one that reads much.
    package static let outputBytesMax = 256 * 1024
    /// How long answers that are ready wait for those behind them, at most, and up to how many bytes.
    static let corkMilliseconds: UInt64 = 2
    static let corkBytesMax = 16 * 1024
    /// How many counters the order of a session's writes is kept in.
    static let orderBuckets = 1024

    let state: UnsafeMutablePointer<State>
    /// Writes that are on their way to other nodes, by slice: what follows on the same slice waits, so that a client
    /// sees its own writes in order even when a slice moves in between.
    private var outstanding: [UInt16] = []
    /// A dump that is being written; nothing else is read meanwhile.
    var dump: DumpCursor?
    /// Whether the client speaks TLS: then it is told of others that do.
    package var isSecured = false
    /// Who the client is; nil where nobody asks, or it has not said so yet.
    var credential: Credential?
    /// The shell's own mark.
    package var token: Int

    package init(token: Int, itemBytesMax: Int) {
        self.token = token
        state = .allocate(capacity: 1)
        state.initialize(to: State(parser: RequestParser(itemBytesMax: itemBytesMax)))
    }

    deinit {
        state.deinitialize(count: 1)
        state.deallocate()
    }

    /// What is to be sent; the shell takes from the front.
    package var output: TransmitBuffer {
        _read { yield state.pointee.output }
        _modify { yield &state.pointee.output }
    }

    /// Input is there that can be taken once output has left, or at the next turn; the shell calls `receive` again.
    package internal(set) var wantsResume: Bool {
        get { state.pointee.wantsResume }
        set { state.pointee.wantsResume = newValue }
    }

    /// Input is there that can be taken once a request that is under way has ended; then `wantsResume` turns true.
    package internal(set) var waitsForRequest: Bool {
        get { state.pointee.waitsForRequest }
        set { state.pointee.waitsForRequest = newValue }
    }

    /// No more input; the connection closes when the output is sent.
    package internal(set) var isClosing: Bool {
        get { state.pointee.isClosing }
        set { state.pointee.isClosing = newValue }
    }

    /// The connection is gone; what arrives for it is dropped.
    package var isGone: Bool {
        get { state.pointee.isGone }
        set { state.pointee.isGone = newValue }
    }

    /// Whether nothing is to be sent and no answer is outstanding: a graceful stop waits for it.
    package var isIdle: Bool { !hasPlaces && state.pointee.output.isEmpty }

    /// Whether the shell may read more: all that has come is taken, and all that was said has left.
    package var mayRead: Bool {
        !state.pointee.wantsResume && !state.pointee.waitsForRequest && !state.pointee.isClosing
            && state.pointee.output.isEmpty
    }

    /// Whether more input can be taken now.
    package var hasRoom: Bool { state.pointee.hasRoom }

    /// Whether the client must say who it is before it gets anything.
    package var mustLogIn: Bool { state.pointee.login == .needed }

    /// Whether answers wait for other nodes.
    var hasPlaces: Bool { state.pointee.placeCount > 0 }

    /// Until when the output is to wait for answers that other nodes owe; nil: it is to be sent now.
    ///
    /// What a client asked for at once leaves at once, as a single memcached sends it. Else a multi-get would cost both sides a
    /// packet and a system call for each node that has a part in it, and its client can do nothing before the end.
    ///
    /// - Parameter hasInput: the client has said more, which is not read before the output has left.
    package func cork(now: Instant, hasInput: Bool) -> Instant? {
        let until = state.pointee.corkedUntil.take()
        guard hasPlaces, !hasInput, !wantsResume, (1..<Self.corkBytesMax).contains(output.unsentBytes),
            now < until ?? .distantFuture
        else { return nil }
        state.pointee.corkedUntil = until ?? now.advanced(byMilliseconds: Self.corkMilliseconds)
        return state.pointee.corkedUntil
    }

    /// Appends an answer behind all others.
    func write(_ body: (inout ByteBuffer) -> Void) {
        if !hasPlaces {
            body(&state.pointee.output.buffer)
            return
        }
        let answer = state.pointee.hold(body)
        let last = state.pointee.placeCount - 1
        if state.pointee.places[last].isDone, state.pointee.places[last].end == answer.start {
            state.pointee.places[last].count += answer.count
        } else {
            state.pointee.places.append(answer)
            state.pointee.placeCount += 1
        }
    }

    /// Takes a place behind all answers for a request that waits; nil for one that is to be silent. `fill` must follow.
    func reserve(for format: ReplyFormat) -> UInt64? {
        guard format.isPlaced else {
            state.pointee.silentCount += 1
            return nil
        }
        state.pointee.places.append(Place())
        state.pointee.placeCount += 1
        return state.pointee.firstPlace + UInt64(state.pointee.placeCount - 1)
    }

    /// Completes the place of a request that has ended; what is complete at the front becomes output.
    func fill(_ place: UInt64?, _ body: (inout ByteBuffer) -> Void) {
        guard let place else {
            state.pointee.silentCount -= 1
            return
        }
        if isGone { return }
        let index = Int(place - state.pointee.firstPlace)
        guard index == 0 else {
            state.pointee.places[index] = state.pointee.hold(body)
            return
        }
        state.pointee.dropFirst()
        body(&state.pointee.output.buffer)
        state.pointee.releaseHeld()
    }

    /// Whether a write to the slice is still on its way to another node.
    func mustWait(for slice: Int) -> Bool {
        if state.pointee.outstandingCount == 0 { return false }
        if state.pointee.flushCount > 0 { return true }
        return state.pointee.outstandingBits &>> UInt64(slice) & 1 != 0
            && outstanding[slice & (Self.orderBuckets - 1)] > 0
    }

    func beganFlush() {
        state.pointee.flushCount += 1
        state.pointee.outstandingCount += 1
    }

    func endedFlush() {
        state.pointee.flushCount -= 1
        state.pointee.outstandingCount -= 1
    }

    func began(_ slice: Int) {
        if outstanding.isEmpty { outstanding = Array(repeating: 0, count: Self.orderBuckets) }
        outstanding[slice & (Self.orderBuckets - 1)] += 1
        if state.pointee.outstandingCount == 0 { state.pointee.outstandingBits = 0 }
        state.pointee.outstandingBits |= 1 &<< UInt64(slice)
        state.pointee.outstandingCount += 1
    }

    func ended(_ slice: Int) {
        outstanding[slice & (Self.orderBuckets - 1)] -= 1
        state.pointee.outstandingCount -= 1
    }

    /// Gives back what only a busy session needs. The shell calls it for sessions that have been idle for a while.
    package func trim() {
        guard state.pointee.outstandingCount == 0, !hasPlaces else { return }
        outstanding = []
        state.pointee.places = []
        state.pointee.held.removeAll(shrinkingTo: 0)
        if state.pointee.output.isEmpty { state.pointee.output.buffer.removeAll(shrinkingTo: 0) }
    }
}

extension ClientSession.State {
    /// Keeps an answer until its turn comes.
    mutating func hold(_ body: (inout ByteBuffer) -> Void) -> ClientSession.Place {
        let start = held.count
        body(&held)
        // One that is empty has no place there, and none to lose when the others have had their turn.
        guard held.count > start else { return ClientSession.Place(isDone: true) }
        heldBytes += held.count - start
        return ClientSession.Place(start: start, count: held.count - start, isDone: true)
    }

    mutating func dropFirst() {
        places.removeFirst()
        firstPlace += 1
        placeCount -= 1
    }

    /// Moves answers whose turn has come to the output.
    mutating func releaseHeld() {
        while placeCount > 0, places[0].isDone {
            let first = places[0]
            output.buffer.append(UnsafeRawBufferPointer(rebasing: held.bytes[first.start..<first.end]))
            heldBytes -= first.count
            dropFirst()
        }
        if heldBytes == 0 {
            held.removeAll(shrinkingTo: ClientSession.heldBytesKept)
        } else if held.count - heldBytes > heldBytes + ClientSession.heldBytesKept {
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
