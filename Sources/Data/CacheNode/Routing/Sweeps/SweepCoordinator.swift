import ClusterCore
import PeerProtocol

/// A worker's requests about all slices: flushes and key listings. It passes each event to the coordinator that it is for,
/// and their results to the delegate.
struct SweepCoordinator<Delegate: RouterDelegate & ~Copyable>: ~Copyable {
    private var flushes: FlushCoordinator<Delegate.FlushTag>
    private var listings: ListingCoordinator<Delegate.ListingTag>

    init(worker: UInt16, shards: LocalShards?, timeoutMilliseconds: UInt64) {
        flushes = FlushCoordinator(worker: worker, shards: shards, timeoutMilliseconds: timeoutMilliseconds)
        listings = ListingCoordinator(shards: shards, timeoutMilliseconds: timeoutMilliseconds)
    }

    func admits(_ scope: FlushScope) -> Bool { flushes.hasRoom(for: scope, isServed: false) }

    var hasRoomForListing: Bool { listings.hasRoom }

    /// When `advance` has something to do.
    @inline(__always)
    var nextDeadline: Instant { min(flushes.nextDeadline, listings.nextDeadline) }

    /// Whether a request id is a flush's or a listing's.
    @inline(__always)
    static func isSweep(_ id: UInt64) -> Bool { FlushCoordinator<Delegate.FlushTag>.isFlush(id) }

    /// See `FlushCoordinator.begin`.
    @inline(never)
    mutating func flush(
        _ tag: Delegate.FlushTag,
        scope: FlushScope,
        exptime: Int64,
        _ routes: borrowing RouteTable,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        flushes.begin(tag, scope: scope, exptime: exptime, routes, &turn) { delegate.finishFlush($0, $1) }
    }

    /// See `ListingCoordinator.begin`.
    @inline(never)
    mutating func list(
        _ tag: Delegate.ListingTag,
        _ query: ListingQuery,
        _ routes: borrowing RouteTable,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        listings.begin(tag, query, routes, &turn) { delegate.finishListing($0, $1) }
    }

    /// Serves another process's `flush` or `list`.
    @inline(never)
    mutating func serve(
        _ frame: RequestFrame,
        link: UInt32,
        _ routes: borrowing RouteTable,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        guard frame.verb == .flush else { return listings.serve(frame, link: link, &turn) }
        flushes.serve(frame, link: link, routes, &turn) { delegate.finishFlush($0, $1) }
    }

    /// A slice's flush has waited for the replicas.
    @inline(never)
    mutating func complete(_ completion: Turn.Completion, _ delegate: inout Delegate, _ turn: inout Turn) {
        flushes.complete(completion.origin.id, PeerReply(completion.reply.head), &turn) { delegate.finishFlush($0, $1) }
    }

    @inline(never)
    mutating func receive(
        _ response: ResponseFrame,
        from peer: PeerNumber,
        _ delegate: inout Delegate,
        _ turn: inout Turn
    ) {
        if ListingCoordinator<Delegate.ListingTag>.isListing(response.id) {
            listings.receive(response, now: turn.now.instant) { delegate.finishListing($0, $1) }
        } else {
            flushes.receive(response, from: peer, &turn) { delegate.finishFlush($0, $1) }
        }
    }

    mutating func adopt(_ topology: Topology, _ context: Context) { flushes.reassign(by: topology, context: context) }

    mutating func disconnected(from peer: PeerNumber, _ context: Context) {
        flushes.disconnected(from: peer, context: context)
    }

    @inline(never)
    mutating func advance(_ routes: borrowing RouteTable, _ delegate: inout Delegate, _ turn: inout Turn) {
        if flushes.nextDeadline <= turn.now.instant {
            flushes.advance(routes, &turn) { delegate.finishFlush($0, $1) }
        }
        if listings.nextDeadline <= turn.now.instant {
            listings.advance(routes, &turn) { delegate.finishListing($0, $1) }
        }
    }
}
