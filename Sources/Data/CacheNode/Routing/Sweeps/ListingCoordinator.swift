import CacheStore
import ClusterCore
import PeerProtocol

// Fetches the parts of key listings from the slices' primaries.
//
// A client's session asks for one part at a time, when it has room for it, so a slow reader holds no memory elsewhere.
// Primaries keep no state: a request can be repeated at any node, and an item that exists throughout is listed exactly once.

/// The next part of a listing, as a session asks for it.
struct ListingQuery {
    var cursor: ListingCursor
    var tenant: UInt32
    var bytesMax: Int
    /// Whether the slices of other primaries are left out.
    var isLocal: Bool
}

/// A part of a listing. `items` is a series of `ListedItem`, valid during the call that delivers it.
struct ListingPart {
    var items: UnsafeRawBufferPointer
    /// Where the listing continues.
    var cursor: ListingCursor
}

/// The parts that a worker waits for. Each is reported once through `finish`.
struct ListingCoordinator<Tag>: ~Copyable {
    typealias Finish = (Tag, Result<ListingPart, SweepFailure>) -> Void

    /// How many parts a worker waits for, at most; other listings wait.
    static var fetchesMax: Int { 64 }
    /// How many items one part looks at, at most. Most may belong to other tenants.
    private static var visitsMax: Int { 4096 }
    /// The pause after a refusal, and the time after which an unanswered request is sent again.
    private static var retryMilliseconds: UInt64 { 5 }
    private static var resendMilliseconds: UInt64 { 1000 }

    private struct Fetch {
        let tag: Tag
        var query: ListingQuery
        let deadline: Instant
        var retryAt: Instant
        /// The last request, and the slices that it named.
        var id: UInt64 = 0
        var slices: [Int] = []
    }

    private let shards: LocalShards?
    private let timeoutMilliseconds: UInt64
    private var fetches: [Fetch] = []
    private var lastID = RequestFrame.flushBit | RequestFrame.listBit
    /// When `advance` has something to do.
    private(set) var nextDeadline = Instant.distantFuture

    init(shards: LocalShards?, timeoutMilliseconds: UInt64) {
        self.shards = shards
        self.timeoutMilliseconds = timeoutMilliseconds
    }

    var hasRoom: Bool { fetches.count < Self.fetchesMax }

    /// Tells a listing's request number from a flush's.
    static func isListing(_ id: UInt64) -> Bool { id & RequestFrame.listBit != 0 }

    /// Fetches a part; there must be room. A local part is reported before the call returns.
    mutating func begin(
        _ tag: Tag,
        _ query: ListingQuery,
        _ routes: borrowing RouteTable,
        _ turn: inout Turn,
        finish: Finish
    ) {
        let now = turn.now.instant
        let deadline = now.advanced(byMilliseconds: timeoutMilliseconds)
        fetches.append(Fetch(tag: tag, query: query, deadline: deadline, retryAt: now))
        advance(routes, &turn, finish: finish)
    }

    /// Sends the requests that are due, and fails those that have timed out.
    mutating func advance(_ routes: borrowing RouteTable, _ turn: inout Turn, finish: Finish) {
        let now = turn.now.instant
        for index in fetches.indices.reversed() where fetches[index].retryAt <= now {
            let query = fetches[index].query
            if fetches[index].deadline <= now || (!query.isLocal && routes.isInOutage(query.cursor.slice)) {
                finish(fetches.remove(at: index).tag, .failure(.timedOut))
            } else {
                attempt(index, routes, &turn, finish)
            }
        }
        refreshDeadline()
    }

    mutating func receive(_ response: ResponseFrame, now: Instant, finish: Finish) {
        guard let index = fetches.firstIndex(where: { $0.id == response.id }) else { return }
        take(response.reply, items: response.value, index, now, finish)
        refreshDeadline()
    }

    /// Answers another node's `list` request.
    func serve(_ frame: RequestFrame, link: UInt32, _ turn: inout Turn) {
        var items = ByteBuffer()
        var reply = PeerReply.busy
        if let request = try? ListingRequest(frame.value) {
            reply = scan(request, isLocal: false, turn.context, &items)
        }
        turn.send(to: .link(link)) { ResponseFrame(id: frame.id, reply: reply, value: items.bytes).append(to: &$0) }
    }

    private mutating func refreshDeadline() { nextDeadline = fetches.lazy.map(\.retryAt).min() ?? .distantFuture }

    private mutating func attempt(_ index: Int, _ routes: borrowing RouteTable, _ turn: inout Turn, _ finish: Finish) {
        let (query, now, primaries) = (fetches[index].query, turn.now.instant, routes.topology.primaries)
        let primary = query.isLocal ? routes.own : primaries[query.cursor.slice]
        let request = ListingRequest(
            tenant: query.tenant,
            bytesMax: query.bytesMax,
            position: query.cursor.position,
            slices: query.cursor.nextSlices(limit: ListingRequest.slicesMax) {
                query.isLocal || primaries[$0] == primary
            }
        )
        lastID += 1
        (fetches[index].id, fetches[index].slices) = (lastID, request.slices)
        var buffer = ByteBuffer()
        if primary == routes.own {
            let reply = scan(request, isLocal: query.isLocal, turn.context, &buffer)
            take(reply, items: buffer.bytes, index, now, finish)
        } else if primary != .none, routes.isConnected(to: primary) {
            request.append(to: &buffer)
            let (id, noKey) = (lastID, UnsafeRawBufferPointer(start: nil, count: 0))
            turn.send(to: .peer(primary)) {
                RequestFrame(id: id, epoch: 0, verb: .list, key: noKey, value: buffer.bytes).append(to: &$0)
            }
            fetches[index].retryAt = now.advanced(byMilliseconds: Self.resendMilliseconds)
        } else {
            fetches[index].retryAt = now.advanced(byMilliseconds: Self.retryMilliseconds)
        }
        withExtendedLifetime(buffer) {}
    }

    private mutating func take(
        _ reply: PeerReply,
        items: UnsafeRawBufferPointer,
        _ index: Int,
        _ now: Instant,
        _ finish: Finish
    ) {
        switch reply {
        case .listed(let finishedSlices, let position):
            var fetch = fetches.remove(at: index)
            fetch.query.cursor.advance(over: fetch.slices, count: finishedSlices, position: position)
            finish(fetch.tag, .success(ListingPart(items: items, cursor: fetch.query.cursor)))
        case .denied(let denial): finish(fetches.remove(at: index).tag, .failure(.denied(denial)))
        default: fetches[index].retryAt = now.advanced(byMilliseconds: Self.retryMilliseconds)
        }
    }

    /// Lists this node's items, up to the first slice that it does not serve; a local listing skips such slices.
    private func scan(
        _ request: ListingRequest,
        isLocal: Bool,
        _ context: Context,
        _ items: inout ByteBuffer
    ) -> PeerReply {
        if request.slices.isEmpty { return .listed(finishedSlices: 0, position: request.position) }
        var reply = PeerReply.notListed(position: request.position)
        var (visits, isFull) = (0, false)
        for (index, slice) in request.slices.enumerated() {
            let start = index == 0 ? request.position : 0
            let end = shards?.withShard(of: slice) { shard in
                shard.list(slice, from: start, tenant: request.tenant, to: &items, context) { bytes in
                    visits += 1
                    isFull = bytes >= request.bytesMax || visits >= Self.visitsMax
                    return !isFull
                }
            }
            switch end ?? .notServed {
            case .notServed: guard isLocal else { return reply }
            case .complete: break
            case .stopped(let position): return .listed(finishedSlices: index, position: position)
            case .awaitsDisk(let position):
                readAhead(request.slices[index...], from: position, tenant: request.tenant, context.now)
                // A part without progress would be asked for again at once.
                return visits > 0 || index > 0 ? .listed(finishedSlices: index, position: position) : reply
            }
            reply = .listed(finishedSlices: index + 1, position: 0)
            if isFull { break }
        }
        return reply
    }

    private func readAhead(_ slices: ArraySlice<Int>, from position: UInt64, tenant: UInt32, _ now: Now) {
        var allowance = ReadAhead()
        for slice in slices where !allowance.isUsedUp {
            let start = slice == slices.first ? position : 0
            shards?.withShard(of: slice) { $0.readAhead(slice, from: start, tenant: tenant, &allowance, now) }
        }
    }
}
