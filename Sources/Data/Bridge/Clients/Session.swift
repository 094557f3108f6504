import Accounts
import ClusterCore
import MemcacheProtocol

/// One client: reads its requests, has their keys moved, and forwards them in order.
///
/// It outlives the client's connection until the target has finished those requests.
final class Session {
    private enum Step {
        case consumed(Int)
        case needsInput
        case blocked
    }

    private enum State {
        case serving
        /// The client has closed while its requests waited. Only its deletes are still forwarded.
        case abandoned
        /// No more requests are read. The remaining replies are sent.
        case ending
        case closed
    }

    let id: UInt64
    let client: Connection
    private unowned let bridge: BridgeCore
    private let context: BridgeContext
    private var state = State.serving
    private var parser: RequestParser
    private var login: ClientLogin
    private var link: Link?
    private var batch: Batch?
    private var isScheduled = false
    /// Since when the next request has waited for a move or a change of phase.
    private var waitingSince: Instant?
    /// The last time when the client had no unread replies, or was active.
    private var lastActive: Instant

    init(id: UInt64, client: Connection, bridge: BridgeCore) {
        self.id = id
        self.client = client
        self.bridge = bridge
        context = bridge.context
        parser = RequestParser(itemBytesMax: context.configuration.itemBytesMax)
        login = ClientLogin(context.configuration, now: context.now.instant)
        lastActive = context.now.instant
        client.onEvent = { [self] in
            lastActive = context.now.instant
            wake()
        }
    }

    /// Whether the target has finished all of its requests.
    var isDrained: Bool { link?.isIdle ?? true }

    func drain() { link?.drain() }

    func enterPhase(changesTarget: Bool) {
        batch = nil
        if changesTarget { releaseLink() }
    }

    /// The client learns of lost replies as it would without a bridge.
    private func releaseLink() {
        if !isDrained, state != .ending {
            context.counts.targetFailures += 1
            state = .ending
        }
        link.take()?.release()
    }

    /// Has `advance` called after the current events.
    func wake() {
        if !isScheduled { bridge.schedule(self) }
        isScheduled = true
    }

    func checkDeadlines() {
        link?.checkDeadline()
        if client.hasSentAll { lastActive = context.now.instant }
        var hasExpired = !bridge.acceptsClients || context.hasElapsed(Limits.unreadReplies, since: lastActive)
        if case .needed(let since) = login, context.hasElapsed(Limits.login, since: since) { hasExpired = true }
        if hasExpired, client.state == .open {
            context.counts.expiredConnections += 1
            client.close()
            state = .ending
        }
        if state == .ending || waitingSince != nil || link?.hasEnded == true { wake() }
    }

    func advance() {
        isScheduled = false
        guard state != .closed else { return }
        link?.relay(to: client)
        if link?.hasEnded == true { releaseLink() }
        readRequests()
        if state == .ending { closeIfDone() }
    }

    private func closeIfDone() {
        client.isLingering = true
        link?.drain()
        if client.hasPeerClosed, !isDrained { link?.passOnClose() }
        guard isDrained, client.hasSentAll else { return }
        link.take()?.release()
        client.close()
        (state, batch) = (.closed, nil)
        bridge.remove(self)
    }

    // MARK: - Requests

    private func readRequests() {
        let input = client.input.bytes
        var offset = 0
        var step = Step.consumed(0)
        while state != .ending, case .consumed = step {
            step = offset == input.count ? .needsInput : next(input.part(from: offset))
            if case .consumed(let count) = step { offset += count }
        }
        client.consume(state == .ending ? input.count : offset)
        if case .needsInput = step {
            client.setReading(true)
            if client.ending != nil { state = .ending }
        } else if client.setReading(client.input.count < Limits.bufferBytes) {
            context.counts.pausedReads += 1
        }
    }

    private func next(_ bytes: Bytes) -> Step {
        if client.isCongested || link?.isCongested == true { return .blocked }
        if let step = readTextLogin(bytes) { return step }
        guard prepare(bytes) else {
            waitingSince = waitingSince ?? context.now.instant
            return .blocked
        }
        if context.hasElapsed(Limits.abandonment, since: waitingSince.take()), client.hasPeerClosed,
            context.rules.dropsAbandonedRequests
        {
            state = .abandoned
            client.close()
        }
        switch parser.next(bytes) {
        case .needMore: return .needsInput
        case .skip(let count): return consume(count)
        case .close:
            state = .ending
            return .blocked
        case .refused(let refusal, let count):
            // Not forwarded: a more lenient server would execute it without a move.
            refuse(refusal)
            return consume(count)
        case .refusedStore(let request, let count):
            if admit(request) {
                openLink().deleteSilently(Request.key(request.key(in: bytes), isEncoded: request.isKeyEncoded))
                refuse(request.refusal)
            }
            return consume(count)
        case .request(let request, let count):
            if admit(request) { execute(request, bytes.part(from: 0, count: count)) }
            return consume(count)
        }
    }

    /// Has the keys of the next requests moved. Returns false while they must wait.
    private func prepare(_ bytes: Bytes) -> Bool {
        if bridge.holdsRequests { return false }
        guard let mover = bridge.mover else { return true }
        batch = batch ?? Batch(bytes, parser: parser, rights: login.rights, session: self)
        if let batch { mover.advance(batch, in: bytes) }
        return batch?.outcome != .pending
    }

    private func consume(_ count: Int) -> Step {
        batch?.remainingBytes -= count
        if let batch, batch.remainingBytes <= 0 { self.batch = nil }
        return .consumed(count)
    }

    /// Whether the request may be executed. If not, it has been answered.
    private func admit(_ request: Request) -> Bool {
        context.counts.requests += 1
        if state == .abandoned, request.command != .delete {
            context.counts.abandonedRequests += 1
            return false
        }
        if case .needed = login, ![.mechanisms, .authenticate, .version].contains(request.command) {
            refuse(Refusal(.unauthenticated, style: request.style, closes: true))
            return false
        }
        guard login.rights.contains(request.neededRights) else {
            fail(request, "CLIENT_ERROR", "this user may not do that", .authenticationFailed)
            return false
        }
        guard batch?.outcome == .failed else { return true }
        context.counts.unmovedRequests += 1
        guard request.changesItems, context.rules.failsUnmovedWrites else { return true }
        fail(request, "SERVER_ERROR", "the bridge cannot move the key; try again", .outOfMemory)
        return false
    }

    private func execute(_ request: Request, _ bytes: Bytes) {
        func refuse(_ error: ErrorReply) { self.refuse(Refusal(error, quiet: request.isNoreply, style: request.style)) }
        switch request.command {
        case .quit:
            if request.style.language == .binary, !request.quiet {
                reply { BinaryResponse.done(request.style, to: &$0) }
            }
            state = .ending
        // Discovery would lead clients around the bridge.
        case .configuration: refuse(.unknownCommand)
        // Matching items would stay in memcached, and be moved later.
        case .flushPrefix: refuse(.unknownCommand)
        // A watcher's connection could not be drained.
        case .watch: refuse(.watchNotAllowed)
        case .shutdown: refuse(.shutdownNotEnabled)
        case .mechanisms, .authenticate:
            if context.configuration.takesLogins { readBinaryLogin(request, bytes) } else { refuse(.unknownCommand) }
        default: openLink().forward(bytes, isVersion: request.command == .version)
        }
    }

    private func openLink() -> Link {
        if let link { return link }
        let opened = Link(to: bridge.target, isBinary: parser.position.isBinary == true, context: context) {
            self.wake()
        }
        link = opened
        return opened
    }

    // MARK: - The bridge's own replies

    private func reply(_ write: (inout ByteBuffer) -> Void) {
        guard let link, !link.isIdle else { return client.write(write) }
        var buffer = ByteBuffer()
        write(&buffer)
        link.insert(reply: buffer.array())
    }

    private func refuse(_ refusal: Refusal) {
        context.counts.invalidRequests += 1
        if refusal.style.language == .binary {
            reply { BinaryResponse.error(refusal.style, refusal.error, to: &$0) }
        } else if !refusal.quiet {
            reply { ResponseWriter.error(refusal.error, to: &$0) }
        }
        if refusal.closes { state = .ending }
    }

    /// With `noreply`, closing the connection is the only way to report an error.
    private func fail(_ request: Request, _ kind: String, _ text: StaticString, _ status: BinaryStatus) {
        if request.isNoreply {
            state = .ending
        } else if request.style.language == .binary {
            reply { BinaryResponse.text(request.style, text, status: status, to: &$0) }
        } else {
            reply { $0.append("\(kind) \(text)\r\n") }
        }
    }

    // MARK: - Logins

    /// Nil if the parser is to read the input.
    private func readTextLogin(_ bytes: Bytes) -> Step? {
        if case .done = login { return nil }
        if case .checking = login { return .blocked }
        if parser.position.isBinary ?? (bytes[0] == BinaryHeader.requestMagic) { return nil }
        let line = LoginLine(bytes)
        if line == .needMore { return .needsInput }
        if case .login(let key, let value, let count) = line,
            let (name, password) = login.credentials(
                key: Bytes(rebasing: bytes[key]),
                value: Bytes(rebasing: bytes[value]),
                context.configuration
            )
        {
            check(name, password, ReplyStyle())
            return .consumed(count)
        }
        switch (login, line) {
        case (.offered(let credential), _):
            login = .done(credential)
            return nil
        case (_, .version(let count)):
            reply { ResponseWriter.status(.version, to: &$0) }
            return .consumed(count)
        case (_, .unauthenticated(let count)):
            refuse(Refusal(.unauthenticated))
            return .consumed(count)
        case (_, .malformed(let error, let count)):
            refuse(Refusal(error, closes: true))
            return .consumed(count)
        default:
            state = .ending
            return .blocked
        }
    }

    private func readBinaryLogin(_ request: Request, _ bytes: Bytes) {
        if request.command == .mechanisms {
            reply { BinaryResponse.text(request.style, "PLAIN", to: &$0) }
        } else if request.key(in: bytes).text == "PLAIN", let plain = PlainLogin(request.value(in: bytes)) {
            check(plain.name, plain.password, request.style)
        } else {
            refuseLogin(request.style)
        }
    }

    private func check(_ name: String, _ password: [UInt8], _ style: ReplyStyle) {
        if context.configuration.users == nil {
            let isOwn = context.configuration.logins[.old]?.matches(name, password) == true
            return isOwn ? acceptLogin(nil, style) : refuseLogin(style)
        }
        login = .checking(style)
        context.host.check(LoginAttempt(id: id, address: client.address?.address, name: name, password: password))
    }

    func finishLogin(_ credential: Credential?) {
        guard case .checking(let style) = login else { return }
        wake()
        // The users file may have changed during the check.
        guard let credential, context.configuration.users?.admits(credential) == true else { return refuseLogin(style) }
        acceptLogin(credential, style)
    }

    private func acceptLogin(_ credential: Credential?, _ style: ReplyStyle) {
        login = .done(credential)
        if style.language == .binary {
            reply { BinaryResponse.text(style, "Authenticated", to: &$0) }
        } else {
            reply { ResponseWriter.status(.stored, to: &$0) }
        }
    }

    /// A client whose login is revoked still gets the replies to the requests that were forwarded.
    func end(unlessAdmittedBy users: Users) {
        guard state == .serving, login.isRevoked(by: users) else { return }
        state = .ending
        wake()
    }

    private func refuseLogin(_ style: ReplyStyle) {
        context.counts.refusedLogins += 1
        if context.configuration.users == nil { context.lastUnknownLogin = context.now.instant }
        login = .needed(since: context.now.instant)
        refuse(Refusal(.authenticationFailure, style: style, closes: style.language != .binary))
    }
}
