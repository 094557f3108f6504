import CacheNode
import CacheStore
import ClusterCore
import Glibc
import Reactor
import Synchronization
import TLS

/// One client's socket: feeds its input to a session, sends the session's output, and closes between requests.
///
/// The socket is edge-triggered, and the connection tracks its unfinished work. So a request's only system calls are a read
/// and a send, and a client that is not being read causes no wake-ups.
///
/// An idle connection has no buffers. Requests are read into the worker's buffer. Incomplete requests and replies use
/// buffers borrowed from a pool.
final class ClientConnection: EventHandler {
    /// Bytes taken from the kernel at once. Larger pipelines are taken in parts, so that connections stay fair.
    static let readBytesMax = 64 * 1024
    /// The same while the worker is short of memory, unless some is reserved for the request.
    static let shortReadBytesMax = 8 * 1024
    /// Room that the input of a busy connection keeps beyond what it needs.
    static let spareInputBytesMax = 256 * 1024
    /// `.writable` is added only after an incomplete send, because a unix socket reports it whenever the client reads a reply.
    static var interest: Interest { [.readable, .peerClosed, .edges] }

    let descriptor: Int32
    /// The worker outlives its connections: it closes them before it ends.
    private let worker: Unmanaged<Worker>
    var registration: Registration?
    let session: ClientSession
    /// Nil for an unencrypted connection.
    private let tls: TLSConnection?
    /// Whether a hot restart can pass it on. OpenSSL cannot export a session, and administrators are in this process.
    private let isKeepable: Bool
    /// Input that the session has not consumed. Allocated separately; see `ClientSession.Storage`.
    private let input: UnsafeMutablePointer<ByteBuffer>
    private(set) var isClosed = false
    /// The kernel may have something to be read.
    private var isReadable = false
    /// The last send was incomplete, so the connection waits for a writable event.
    private var isBlocked = false
    /// The registration includes `.writable`: from an incomplete send until a complete one.
    private var watchesWritable = false
    /// The client has closed its side, and all it sent has been read.
    private var isAtEnd = false
    /// The worker flushes it at the end of this iteration.
    var isTouched = false
    /// The worker resumes it at the start of the next iteration.
    var goesOn = false
    /// The connection's replies are held back, so the worker checks it again at the end of the next iteration.
    var isCorked = false
    /// The connection's index in the worker's list of connections.
    var position = -1
    /// When the client last sent something.
    let activity: OpenConnections.Activity
    let openedAt: Instant
    /// When its TLS handshake last waited for this node, or `openedAt`. The client's time to log in counts from here.
    private(set) var loginTimerStart: Instant
    /// When its last reply was sent; nil unless it waits for the client to close. See `linger`.
    private(set) var lingerStart: Instant?
    /// The users file does not admit the client any more: nothing more is read, and it is closed once it has its replies.
    var mustLeave = false
    /// Whether a first users file disconnects this client.
    let followsUsersFile: Bool
    /// The tenant for which `ConnectionShares` counts it; nil if it is not counted.
    var share: UInt32?

    init(_ client: ArrivingClient, itemBytesMax: Int, worker: Worker) {
        descriptor = client.descriptor
        self.worker = .passUnretained(worker)
        followsUsersFile =
            switch client.origin {
            case .administrator: false
            case .kept(let kept): kept.listenerTenant == 0
            case .open, .secured, .local: client.tenant == 0
            }
        switch client.origin {
        case .kept(let kept): (session, isKeepable) = (worker.restoreSession(kept.session), true)
        case .open, .local: (session, isKeepable) = (ClientSession(token: 0, itemBytesMax: itemBytesMax), true)
        case .secured, .administrator:
            (session, isKeepable) = (ClientSession(token: 0, itemBytesMax: itemBytesMax), false)
        }
        var isLocal = false
        switch client.origin {
        case .open: tls = nil
        case .kept(let kept):
            tls = nil
            isLocal = kept.isLocal
        case .secured(let context):
            // Without a TLS connection the client would be served unencrypted and unverified.
            guard let connection = TLSConnection(context) else { preconditionFailure("no memory for a TLS client") }
            tls = connection
            session.isSecured = true
        case .local, .administrator:
            tls = nil
            isLocal = true
        }
        openedAt = worker.loop.now.instant
        loginTimerStart = openedAt
        input = .allocate(capacity: 1)
        input.initialize(to: ByteBuffer(capacity: 0))
        activity = OpenConnections.Activity(worker.loop.now.instant, isLocal: isLocal)
        super.init()
        session.token = Int(bitPattern: Unmanaged.passUnretained(self).toOpaque())
        session.descriptor = descriptor
        guard case .kept(let kept) = client.origin else { return }
        input.pointee.append(kept.input)
        session.output.buffer.append(kept.output)
        activity.at.store(min(kept.activeAt, openedAt).nanoseconds, ordering: .relaxed)
    }

    deinit {
        input.deinitialize(count: 1)
        input.deallocate()
    }

    /// The session's connection; nil if it has closed.
    static func of(_ session: ClientSession) -> ClientConnection? {
        guard !session.isGone, let address = UnsafeRawPointer(bitPattern: session.token) else { return nil }
        // Safe: the connection set the token, and marks the session as gone when it closes.
        return Unmanaged<ClientConnection>.fromOpaque(address).takeUnretainedValue()
    }

    override func ready(_ events: Ready) {
        worker._withUnsafeGuaranteedRef { ready(events, $0) }
    }

    private func ready(_ events: Ready, _ worker: Worker) {
        guard !isClosed else { return }
        if lingerStart != nil { return linger(worker) }
        if events.contains(.error) || (events.contains(.hangup) && !events.contains(.readable)) {
            return shutDown(worker)
        }
        noteNoInput(worker)
        if events.contains(.peerClosed) { worker.noteClose(of: session) }
        if events.contains(.readable) || events.contains(.peerClosed) {
            isReadable = true
            if mayRead, !worker.isPaused { read(worker, isClosing: events.contains(.peerClosed)) }
        }
        if isBlocked, events.contains(.writable), !isClosed {
            isBlocked = false
            worker.touch(self)
        }
    }

    /// Tells the data plane if the last poll found the socket empty, and no input is left here.
    @inline(__always)
    func noteNoInput(_ worker: Worker) {
        if openedAt <= worker.polledAfter, !isReadable, input.pointee.isEmpty { worker.noteNoInput(of: session) }
    }

    /// Whether the client has yet to log in or to complete its TLS handshake.
    var isStranger: Bool { session.mustLogIn || tls?.isEstablished == false }

    /// Whether the limit on connections applies to it: it is a client's, past its TLS handshake, and not about to close.
    var needsShare: Bool {
        !isClosed && !isStranger && !session.isClosing && !session.discardsReplies && !session.isAdministrator
    }

    private var mayRead: Bool { !isAtEnd && !isBlocked && !mustLeave && session.mayRead }

    /// Reads once, and passes the session as much as it accepts.
    private func read(_ worker: Worker, isClosing: Bool) {
        let isFresh = input.pointee.isEmpty
        let buffer = isFresh ? worker.input : input
        if isFresh {
            worker.prepareInput()
        } else {
            worker.equip(&input.pointee)
        }
        let missing = session.reservedInputBytes - input.pointee.count
        // One allocation for a large request, instead of a series of copies.
        if missing > 0 { _ = input.pointee.reserve(missing + Self.readBytesMax) }
        let bytesMax = missing <= 0 && worker.isShortOfMemory ? Self.shortReadBytesMax : Self.readBytesMax
        let start = isFresh ? buffer.pointee.count : 0
        if let tls, !mayShakeHands(tls, worker) { return }
        let received =
            tls.map { receive($0, into: buffer, worker) }
            ?? Socket.receive(descriptor, into: &buffer.pointee, max: bytesMax)
        switch received {
        case .bytes(let count):
            // A short read has emptied the socket, unless the end of input is still to be read.
            isReadable = (tls?.mayHaveInput ?? (count == bytesMax)) || isClosing
            activity.at.store(worker.loop.now.instant.nanoseconds, ordering: .relaxed)
            worker.countRead(count)
            if isFresh, worker.gather(UnsafeRawBufferPointer(rebasing: buffer.pointee.bytes[start...]), session) {
                worker.touch(self)
            } else {
                take(buffer, from: start, isFresh: isFresh, worker)
            }
        case .wouldBlock:
            isReadable = tls?.mayHaveInput ?? false
            if !isReadable, session.discardsReplies { return worker.close(self) }
            if isReadable || tls?.hasOutput ?? false { worker.touch(self) }
        case .closed:
            // Requests that have already arrived still get their replies.
            isAtEnd = true
            worker.endWait(of: session)
            worker.touch(self)
        case .failed: worker.close(self)
        }
    }

    /// Limits the handshake steps per iteration. Returns false if this one is deferred to the next iteration.
    private func mayShakeHands(_ tls: TLSConnection, _ worker: Worker) -> Bool {
        if tls.isEstablished { return true }
        guard worker.handshakesLeft > 0 else {
            loginTimerStart = worker.loop.now.instant
            worker.goOnLater(self)
            return false
        }
        worker.handshakesLeft -= 1
        return true
    }

    private func receive(
        _ tls: TLSConnection,
        into buffer: UnsafeMutablePointer<ByteBuffer>,
        _ worker: Worker
    ) -> Received {
        let wasEstablished = tls.isEstablished
        let received = tls.receive(
            descriptor,
            through: &worker.encryptedInput.pointee,
            into: &buffer.pointee,
            max: TLSConnection.readBytesMax(roomBytes: Self.readBytesMax)
        )
        if tls.hasOutput, !wasEstablished { loginTimerStart = worker.loop.now.instant }
        if tls.isEstablished, !wasEstablished { worker.shookHands(self, certificate: tls.peerName) }
        return received
    }

    /// Passes the bytes from `start` on to the session, and keeps those that it does not consume.
    private func take(_ buffer: UnsafeMutablePointer<ByteBuffer>, from start: Int, isFresh: Bool, _ worker: Worker) {
        let bytes = UnsafeRawBufferPointer(rebasing: buffer.pointee.bytes[start...])
        let consumed = worker.receive(bytes, session)
        let isAll = consumed == bytes.count
        if isFresh {
            if !isAll {
                worker.equip(&input.pointee)
                input.pointee.append(UnsafeRawBufferPointer(rebasing: bytes[consumed...]))
            }
            buffer.pointee.truncate(to: start)
        } else if isAll {
            input.pointee.removeAll()
            worker.reclaim(&input.pointee)
        } else if consumed > 0 {
            input.pointee.removeFirst(consumed)
        }
        // A pooled buffer, or that of a large request, may be far larger than what the session is charged for.
        let neededBytes = max(input.pointee.count, session.reservedInputBytes)
        let isShort = session.reservedInputBytes == 0 && worker.isShortOfMemory
        let spareBytes = isShort ? BufferPool.bufferBytes : Self.spareInputBytesMax
        if input.pointee.capacityBytes > 2 * neededBytes + spareBytes { input.pointee.shrink(to: neededBytes) }
        worker.touch(self)
    }

    /// Resumes the previous iteration's work: first the buffered input, then the socket.
    func goOn(_ worker: Worker) {
        guard !isClosed, !worker.isPaused else { return }
        if lingerStart != nil {
            linger(worker)
        } else if session.wantsResume {
            take(input, from: 0, isFresh: false, worker)
        } else if isReadable, mayRead {
            read(worker, isClosing: true)
        }
    }

    /// The most chunks of a value that are sent straight from the store. The rest is buffered like other replies.
    private static let partsMax = 64

    /// Sends a value and the bytes around it. Returns the total number of bytes that the kernel accepted.
    func send(_ before: UnsafeRawBufferPointer, _ value: ItemValue, _ after: UnsafeRawBufferPointer) -> Int {
        if isBlocked || tls != nil { return 0 }
        return withUnsafeTemporaryAllocation(of: iovec.self, capacity: Self.partsMax + 2) { parts in
            var count = 0
            func add(_ bytes: UnsafeRawBufferPointer) {
                parts[count] = iovec(
                    iov_base: UnsafeMutableRawPointer(mutating: bytes.baseAddress),
                    iov_len: bytes.count
                )
                count += 1
            }
            add(before)
            value.forEachPart { if count <= Self.partsMax { add($0) } }
            if count <= Self.partsMax { add(after) }
            return Socket.send(descriptor, UnsafeMutableBufferPointer(rebasing: parts[..<count]))
        }
    }

    /// Sends once, and schedules the session for the next iteration if it has more work.
    func flush(now: Instant, isStopping: Bool, _ worker: Worker) {
        guard !isClosed, !isBlocked else { return }
        if session.discardsReplies { return discardOutput(worker) }
        if let until = session.cork(now: now, hasInput: isReadable) {
            worker.cork(self, until: until)
            return
        }
        if session.output.isEmpty, !(tls?.hasOutput ?? false) {
            worker.reclaim(session, sentBytes: 0)
        } else {
            let before = session.output.unsentBytes
            let sent =
                tls.map { $0.send(descriptor, from: &session.output) }
                ?? Socket.send(descriptor, from: &session.output)
            let sentBytes = before - session.output.unsentBytes
            worker.countWritten(sentBytes)
            worker.reclaim(session, sentBytes: sentBytes)
            switch sent {
            case .all: break
            case .wouldBlock: isBlocked = true
            case .failed: return shutDown(worker)
            }
        }
        if watchesWritable != isBlocked, let registration {
            watchesWritable = isBlocked
            worker.loop.change(registration, interest: isBlocked ? Self.interest.union(.writable) : Self.interest)
        }
        if isBlocked {
            // If the send stays blocked, `idleTimeout` or TCP keep-alive closes the connection.
            if session.wantsResume, session.hasRoom { worker.goOnLater(self) }
            return
        }
        // A request that has come only in part is not taken yet: the client sees a closed connection between
        // requests, as after an idle time-out.
        if session.isIdle, !session.wantsResume,
            session.isClosing || isAtEnd || mustLeave
                || (isStopping && !((isReadable || !input.pointee.isEmpty) && hasClientClosed))
        {
            return session.hasUnreadRequest && !isStopping ? linger(worker) : worker.close(self)
        }
        // A full session waits for other nodes, whose responses trigger another flush.
        if session.wantsResume ? session.hasRoom : isReadable && mayRead { worker.goOnLater(self) }
    }

    /// Ends the output, and drops the input until the client closes. A close with unread input resets the connection, and
    /// a client that is still sending would never read its error.
    @inline(never)
    private func linger(_ worker: Worker) {
        if lingerStart == nil {
            lingerStart = worker.loop.now.instant
            tls?.close(descriptor)
            shutdown(descriptor, Int32(SHUT_WR))
        }
        var dropped = ByteBuffer(capacity: Self.readBytesMax)
        switch Socket.receive(descriptor, into: &dropped, max: Self.readBytesMax) {
        case .bytes: worker.goOnLater(self)
        case .wouldBlock: break
        case .closed, .failed: worker.close(self)
        }
    }

    /// Ends the connection for the client, and closes it when the session has taken the requests that have arrived.
    func shutDown(_ worker: Worker) {
        guard !isClosed else { return }
        if !session.discardsReplies {
            guard tls?.isEstablished != false, worker.discardReplies(of: session) else { return worker.close(self) }
            tls?.close(descriptor)
            Socket.shutDown(descriptor)
            isBlocked = false
        }
        discardOutput(worker)
    }

    /// Takes the place of `flush` after `shutDown`. No further event will come, so the socket is read until its end.
    private func discardOutput(_ worker: Worker) {
        session.output.removeAll()
        worker.reclaim(session, sentBytes: 0)
        if isAtEnd || session.isClosing || mustLeave { return worker.close(self) }
        isReadable = true
        if session.wantsResume ? session.hasRoom : mayRead { worker.goOnLater(self) }
    }

    /// A client that has closed repeats none of its requests, so a stop or restart lets the session take them first.
    private var hasClientClosed: Bool { Socket.hasPeerClosed(descriptor) }

    /// Frees the unused room for input if the client has been silent since before `limit`.
    func trimInput(silentSince limit: UInt64) {
        if activity.at.load(ordering: .relaxed) < limit { input.pointee.shrink(to: session.reservedInputBytes) }
    }

    /// Frees the spare memory of a connection that has been silent since before `limit`.
    func trim(silentSince limit: UInt64) {
        if activity.at.load(ordering: .relaxed) < limit { session.trim() }
    }

    /// Closes a client that has been silent since before `limit` (nanoseconds), if it is idle or does not read.
    func close(silentSince limit: UInt64, _ worker: Worker) {
        guard !isClosed, activity.at.load(ordering: .relaxed) < limit, session.isIdle || isBlocked else { return }
        worker.countIdleTimeout()
        worker.close(self)
    }

    /// Whether a hot restart could now pass it on, or close it between requests.
    var isQuiet: Bool {
        session.isExportable && (isKeepable || (session.isIdle && (input.pointee.isEmpty || !hasClientClosed)))
    }

    /// Whether a connection that cannot be passed on stays busy because its client does not read.
    var isStuck: Bool { isBlocked && !isKeepable && !isQuiet }

    /// What the next process needs to continue; nil if the connection has to be closed.
    func export() -> KeptConnection? {
        guard isKeepable, !mustLeave, let state = session.exportState() else { return nil }
        return KeptConnection(
            descriptor: descriptor,
            isLocal: activity.isLocal,
            activeAt: Instant(nanoseconds: activity.at.load(ordering: .relaxed)),
            session: state,
            input: input.pointee.array(),
            output: session.output.array()
        )
    }

    func close() {
        guard !isClosed else { return }
        isClosed = true
        if let tls {
            if !tls.isEstablished { worker._withUnsafeGuaranteedRef { $0.noteFailedHandshake() } }
            tls.close(descriptor)
        }
        if let registration { worker._withUnsafeGuaranteedRef { $0.loop.remove(registration) } }
        Socket.close(descriptor)
        input.pointee.removeAll(shrinkingTo: 0)
    }
}
