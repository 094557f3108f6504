package import ClusterCore
import MemcacheProtocol
import PeerProtocol

/// The protocol state of one client connection. It only consumes and produces bytes, so it works with any transport.
package final class ClientSession {
    /// What every request reads and writes, in memory of its own: a stored property of a class would be checked for
    /// overlapping accesses each time, at several times the price of the access.
    ///
    /// Only `state` outlasts a request. The rest concerns requests under way, or ties the session to its worker.
    struct Storage: ~Copyable {
        var replies = ReplyQueue()
        var order = WriteOrder()
        var load = SessionLoad()
        var memory = ClientBudget.Account()
        var abandonment = AbandonmentWatch.Record()
        /// Where its requests are counted; nil: among those of clients without a tenant.
        var account: UnsafeMutablePointer<ClientAccounts.Counters>?
        /// Until when the output is corked to wait for later replies; nil if it is not corked.
        fileprivate var corkedUntil: Instant?
        var waitsForRequest = false
        fileprivate var isGone = false
        fileprivate var hasUnreadRequest = false
        /// Whether the scheduler has listed it for the shell.
        var isListed = false
        var state: SessionState
        var refills = RefillMatcher.Record()

        fileprivate init(_ state: SessionState) {
            self.state = state
        }

        /// See `ClientSession.reserve`.
        @inline(__always)
        mutating func reserve(for format: ReplyFormat) -> UInt64? {
            if format.isPlaced { return replies.reserve() }
            replies.beginSilent()
            return nil
        }
    }

    /// The most replies that may wait for other nodes. At this limit the session stops reading.
    package static let placesMax = 4096
    /// The limit on unsent reply bytes, which one reply may exceed. At the limit the session takes no more requests. A
    /// higher limit costs memory for each client that does not read, and a lower one costs system calls for a client
    /// that reads a lot.
    package static let outputBytesMax = 256 * 1024
    /// How long finished replies are corked at most to wait for later ones, and up to how many bytes.
    static let corkMilliseconds: UInt64 = 2
    static let corkBytesMax = 16 * 1024

    let storage: UnsafeMutablePointer<Storage>
    /// An opaque value by which the shell identifies the session.
    package var token: Int
    /// The connection's number in `stats conns` and in the lines of `watch`.
    package var descriptor: Int32 = 0
    /// The client's IP address; nil for a Unix socket.
    var peer: IPAddress?
    /// Owns the memory of `Storage.account`.
    var account: ClientAccounts.Account?

    package convenience init(token: Int, itemBytesMax: Int) {
        self.init(token: token, state: SessionState(itemBytesMax: itemBytesMax))
    }

    init(token: Int, state: SessionState) {
        self.token = token
        storage = .allocate(capacity: 1)
        storage.initialize(to: Storage(state))
    }

    deinit {
        storage.deinitialize(count: 1)
        storage.deallocate()
    }

    /// The state from which `DataPlane.restoreSession` continues the conversation; nil while the session waits for a request,
    /// a flush or a login. Call it between turns, when nothing is gathered.
    ///
    /// The bytes on either side stay with the transport, which passes them on: input that was not consumed, and `output`.
    package func exportState() -> SessionState? {
        guard isExportable else { return nil }
        var state = storage.pointee.state
        // It waits for memory or for other sessions' requests, and neither wait carries over to the next process.
        if waitsForRequest { state.wantsResume = true }
        return state
    }

    /// Whether `exportState` succeeds.
    package var isExportable: Bool { !hasRequestsUnderWay && storage.pointee.state.login != .checking }

    /// What is to be sent; the shell takes from the front.
    package var output: TransmitBuffer {
        _read { yield storage.pointee.replies.output }
        _modify { yield &storage.pointee.replies.output }
    }

    /// Equal for all connections of one host, so that a refill may come through another one than its miss.
    package var address: UInt64 {
        get { storage.pointee.refills.address }
        set { storage.pointee.refills.address = newValue }
    }

    /// Whether the client uses TLS. Discovery then returns the members' TLS endpoints.
    package var isSecured: Bool {
        get { storage.pointee.state.isSecured }
        set { storage.pointee.state.isSecured = newValue }
    }

    /// Input remains for when the output is sent, or for the next iteration. The shell must call `receive` again.
    package internal(set) var wantsResume: Bool {
        get { storage.pointee.state.wantsResume }
        set { storage.pointee.state.wantsResume = newValue }
    }

    /// Input remains that waits for a pending request or for memory. `wantsResume` is set when that wait ends.
    package internal(set) var waitsForRequest: Bool {
        get { storage.pointee.waitsForRequest }
        set { storage.pointee.waitsForRequest = newValue }
    }

    /// No more input; the connection closes when the output is sent.
    package internal(set) var isClosing: Bool {
        get { storage.pointee.state.isClosing }
        set { storage.pointee.state.isClosing = newValue }
    }

    /// Whether it closes with an error about a request that the client may still be sending.
    package var hasUnreadRequest: Bool { storage.pointee.hasUnreadRequest }

    func closeWithinRequest() { (storage.pointee.state.isClosing, storage.pointee.hasUnreadRequest) = (true, true) }

    /// The connection is gone; what arrives for it is dropped.
    package internal(set) var isGone: Bool {
        get { storage.pointee.isGone }
        set { storage.pointee.isGone = newValue }
    }

    /// See `DataPlane.discardReplies`.
    package var discardsReplies: Bool { storage.pointee.state.discardsReplies }

    /// Whether nothing is to be sent and no answer is outstanding: a graceful stop waits for it.
    package var isIdle: Bool { !hasPlaces && storage.pointee.replies.output.isEmpty }

    /// Whether the shell may read more: no input waits to be processed, and all output has been sent.
    package var mayRead: Bool {
        !storage.pointee.state.wantsResume && !storage.pointee.waitsForRequest && !storage.pointee.state.isClosing
            && storage.pointee.replies.output.isEmpty
    }

    /// Whether more input can be taken now.
    @inline(__always)
    package var hasRoom: Bool {
        let storage = storage
        guard storage.pointee.replies.output.unsentBytes < storage.pointee.memory.outputBytesMax else { return false }
        if storage.pointee.replies.placeCount | storage.pointee.load.pendingBytes == 0 { return true }
        let aheadBytes =
            storage.pointee.replies.heldBytes &+ storage.pointee.load.pendingBytes &+ storage.pointee.load.expectedBytes
        return storage.pointee.replies.placeCount < Self.placesMax && storage.pointee.load.deferredCount == 0
            && aheadBytes < storage.pointee.memory.aheadBytesMax
    }

    /// The memory that is reserved for the large request that is being received; 0 if there is none.
    package var reservedInputBytes: Int { storage.pointee.memory.grantedInputBytes }

    /// Whether the client must authenticate before it can use the cache.
    package var mustLogIn: Bool { storage.pointee.state.login == .needed }

    /// The tenant in whose share of the connections it counts; nil while the client has to log in, or is doing so.
    package var shareTenant: UInt32? {
        let login = storage.pointee.state.login
        return login == .needed || login == .checking ? nil : tenant
    }

    /// Whether its first line may be a login, and so change its tenant.
    package var mayChangeTenant: Bool { storage.pointee.state.login == .offered && !storage.pointee.state.isConfined }

    /// Whether the admin port has opened it.
    package var isAdministrator: Bool { storage.pointee.state.isAdministrator }

    /// Counts the connection as refused or closed at the limit.
    package func countRefusal() { account?.rare.refusedConnections += 1 }

    /// Closes a connection that has just arrived or logged in, with the error for the limit in place of the login's reply.
    package func refuse() {
        output.removeAll()
        ResponseWriter.error(.tooManyConnections, to: &output.buffer)
        isClosing = true
    }

    /// Whether the client has sent `watch`, and only receives from then on.
    package var isWatching: Bool { !storage.pointee.state.watched.isEmpty }

    /// The number of the client's tenant; 0 is none.
    @inline(__always)
    var tenant: UInt32 { storage.pointee.state.tenant }

    /// Whether answers wait for other nodes.
    @inline(__always)
    var hasPlaces: Bool { storage.pointee.replies.placeCount > 0 }

    /// Whether anything waits for other nodes, silent requests included.
    @inline(__always)
    var hasRequestsUnderWay: Bool {
        hasPlaces || storage.pointee.order.count > 0 || storage.pointee.replies.silentCount > 0
    }

    /// Whether a dump is being written.
    @inline(__always)
    var isListing: Bool { storage.pointee.state.listing != nil }

    /// Whether the session has no pending requests or unsent output, and can take more input now.
    @inline(__always)
    var isAtRest: Bool {
        let storage = storage
        guard !hasRequestsUnderWay, !isListing else { return false }
        return storage.pointee.state.remainder.length == 0 && storage.pointee.replies.output.isEmpty
            && !storage.pointee.state.wantsResume && !storage.pointee.waitsForRequest
            && !storage.pointee.state.isClosing && storage.pointee.state.login == .done
    }

    /// Until when to cork the output while replies from other nodes are outstanding; nil to send it now.
    ///
    /// Replies to requests that arrived together are sent together, as by a single memcached. Otherwise a multi-get
    /// would cost both sides a packet and a system call per node involved, although its client has to wait for the end.
    ///
    /// - Parameter hasInput: the client has sent more, which is not read until the output has been sent.
    package func cork(now: Instant, hasInput: Bool) -> Instant? {
        let until = storage.pointee.corkedUntil.take()
        guard hasPlaces, !hasInput, !wantsResume, (1..<Self.corkBytesMax).contains(output.unsentBytes),
            now < until ?? .distantFuture
        else { return nil }
        storage.pointee.corkedUntil = until ?? now.advanced(byMilliseconds: Self.corkMilliseconds)
        return storage.pointee.corkedUntil
    }

    /// Appends a reply after all others.
    @inline(__always)
    func write(_ body: (inout ByteBuffer) -> Void) { storage.pointee.replies.write(body) }

    /// Reserves the next slot of the reply queue for a pending request; nil if it gets no reply. `fill` must follow.
    func reserve(for format: ReplyFormat) -> UInt64? { storage.pointee.reserve(for: format) }

    /// Writes a finished request's reply into its slot. Completed replies at the front of the queue become output.
    @inline(__always)
    func fill(_ place: UInt64?, _ body: (inout ByteBuffer) -> Void) {
        guard let place else {
            storage.pointee.replies.endSilent()
            return
        }
        if !isGone { storage.pointee.replies.fill(place, body) }
    }

    /// Gives back what only a busy session needs. The shell calls it for sessions that have been idle for a while.
    package func trim() {
        guard storage.pointee.order.count == 0, !hasPlaces else { return }
        storage.pointee.replies.trim()
    }
}
