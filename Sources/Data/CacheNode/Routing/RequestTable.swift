import ClusterCore
import PeerProtocol

/// Where a request is that was not answered at once.
enum RequestState {
    /// It took effect here and waits for copies; the shard answers.
    case executing
    /// Another node was asked.
    case forwarded(to: PeerNumber)
    /// Nobody serves the slice, as far as is known; it is tried again.
    case parked
}

/// A client's request that left the call stack. Flat: the table keeps its session.
struct PendingRequest {
    let session: Unmanaged<ClientSession>
    /// Nil where the client wants no answer.
    var place: UInt64?
    var format: ReplyFormat
    var slice: Int
    /// See `RequestFrame`.
    let isCarriedOutOnce: Bool
    let isRemembered: Bool
    let isRead: Bool
    /// Some holder may have carried it out, whose answer is lost.
    var mayBeDone = false
    /// The request as a frame, in the table's memory, as is the format's opaque token: good until another request is
    /// inserted after this one has left.
    var bytes = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    var state: RequestState
    var since: Instant
    var deadline: Instant
    var sentAt = Instant(nanoseconds: 0)
    /// How often a node said that it does not hold the slice, since the request was parked last.
    var attempts = 0
    /// The epoch in which a holder said that it serves the slice, where this node's topology does not know it yet.
    var epoch: UInt32 = 0
    /// Whether the session's order counts it.
    var isOrdered = false
    /// Whether a copy may answer it in the holder's place.
    var isAnswerable = false

    init(
        session: ClientSession,
        place: UInt64?,
        format: ReplyFormat,
        slice: Int,
        frame: RequestFrame,
        state: RequestState,
        since: Instant,
        deadline: Instant
    ) {
        self.session = .passUnretained(session)
        self.place = place
        self.format = format
        self.slice = slice
        isCarriedOutOnce = frame.isCarriedOutOnce
        isRemembered = frame.isRemembered
        isRead = frame.isRead
        self.state = state
        self.since = since
        self.deadline = deadline
    }

    /// The key of the request.
    var key: UnsafeRawBufferPointer { RequestFrame.key(inFrame: UnsafeRawBufferPointer(bytes)) }

    /// Whether the asked node has been silent for so long that another holder is believed instead.
    func isOverdue(_ now: Instant) -> Bool {
        now.milliseconds(since: sentAt) >= 100
    }

    /// Whether the copy that may have been to answer has been silent for so long that the holder is asked.
    func isUnanswered(_ now: Instant) -> Bool {
        isAnswerable && now.milliseconds(since: sentAt) >= 250
    }
}

/// Requests by number. A number names a row and how often the row has been used, so that a late answer finds nothing.
///
/// Rows and their frames are used again and again: in its steady state the table allocates nothing. A request stays where it is:
/// it is long, and to copy it at each look would cost more than the look.
struct RequestTable: ~Copyable {
    /// Room for a frame that a row keeps between two requests, in bytes.
    static let frameBytesKept = 1024
    /// How often a row is used before it counts from 1 again: the highest bit of a number is for flushes.
    static let usesMax = UInt32.max >> 1

    private struct Row: ~Copyable {
        var use: UInt32
        var isUsed = false
        let request = UnsafeMutablePointer<PendingRequest>.allocate(capacity: 1)
        var frame = ByteBuffer(capacity: 256)

        init(use: UInt32) { self.use = use }

        deinit {
            if isUsed { request.pointee.session.release() }
            request.deallocate()
        }

        mutating func endUse() { use = use < RequestTable.usesMax ? use + 1 : 1 }
    }

    private var rows: UnsafeMutablePointer<Row>
    private var rowCapacity = 16
    private var rowCount = 0
    private var free: [Int] = []
    private let firstUse: UInt32
    private(set) var count = 0

    /// - Parameter firstUse: what the first use of a row counts as, 1 at least.
    init(firstUse: UInt32 = 1) {
        self.firstUse = firstUse
        rows = .allocate(capacity: rowCapacity)
    }

    deinit {
        rows.deinitialize(count: rowCount)
        rows.deallocate()
    }

    var isEmpty: Bool { count == 0 }

    /// The number that `insert` gives next.
    var nextIdentifier: UInt64 {
        guard let row = free.last else { return identifier(rowCount, firstUse) }
        return identifier(row, rows[row].use)
    }

    /// The numbers in use, in the order of their rows.
    var identifiers: [UInt64] {
        var all: [UInt64] = []
        all.reserveCapacity(count)
        for index in 0..<rowCount where rows[index].isUsed { all.append(identifier(index, rows[index].use)) }
        return all
    }

    /// Keeps a request, its session and its frame.
    mutating func insert(_ request: PendingRequest, frame: RequestFrame) -> UInt64 {
        count += 1
        let index: Int
        if let row = free.popLast() {
            index = row
        } else {
            if rowCount == rowCapacity { grow() }
            (rows + rowCount).initialize(to: Row(use: firstUse))
            index = rowCount
            rowCount += 1
        }
        let row = rows + index
        row.pointee.frame.removeAll(shrinkingTo: Self.frameBytesKept)
        frame.append(to: &row.pointee.frame)
        let frameBytes = row.pointee.frame.count
        row.pointee.frame.append(request.format.opaque)
        _ = request.session.retain()
        let bytes = row.pointee.frame.mutableBytes
        row.pointee.isUsed = true
        let kept = row.pointee.request
        kept.initialize(to: request)
        kept.pointee.bytes = UnsafeMutableRawBufferPointer(rebasing: bytes[..<frameBytes])
        if let base = bytes.baseAddress { kept.pointee.format.opaqueStart = UnsafeRawPointer(base + frameBytes) }
        return identifier(index, row.pointee.use)
    }

    private mutating func grow() {
        let replacement = UnsafeMutablePointer<Row>.allocate(capacity: rowCapacity * 2)
        replacement.moveInitialize(from: rows, count: rowCount)
        rows.deallocate()
        rows = replacement
        rowCapacity *= 2
    }

    /// Forgets a request, which can be read until the next one is inserted. The caller has its session to release.
    mutating func remove(_ id: UInt64) -> UnsafeMutablePointer<PendingRequest>? {
        guard let row = row(of: id) else { return nil }
        rows[row].isUsed = false
        rows[row].endUse()
        free.append(row)
        count -= 1
        return rows[row].request
    }

    /// Gives a request another number; the old one names nothing any more.
    mutating func renumber(_ id: UInt64) -> UInt64 {
        guard let row = row(of: id) else { preconditionFailure("request \(id) is not in the table") }
        rows[row].endUse()
        return identifier(row, rows[row].use)
    }

    /// The request with that number, where it stays until it is removed.
    subscript(id: UInt64) -> UnsafeMutablePointer<PendingRequest>? { row(of: id).map { rows[$0].request } }

    private func row(of id: UInt64) -> Int? {
        let row = Int(id & 0xffff_ffff)
        guard row < rowCount, rows[row].use == UInt32(id >> 32), rows[row].isUsed else { return nil }
        return row
    }

    private func identifier(_ row: Int, _ use: UInt32) -> UInt64 {
        UInt64(use) << 32 | UInt64(row)
    }
}
