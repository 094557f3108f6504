package import Accounts
import ClusterCore
import MemcacheProtocol
import PeerProtocol

// Who a client is.
//
// Without a users file everybody may do everything, and none of this costs anything. With one, a client begins as the file's
// `default`, or as nobody, and becomes somebody by a certificate or a password:
//
//     needed ───── login ─────▶ checking ── right ──▶ done
//       ▲                          │                   │  binary clients may log in at any time
//       └───────── wrong ──────────┘◀── login ─────────┘
//     offered: `default`, whose first line may be a login; then done
//
// Passwords are compared elsewhere, since that takes long: the shell takes `errands`, and says what became of them.

/// How far a client has come with its login.
enum LoginState: UInt8 {
    case done
    case offered
    case needed
    case checking
}

/// What the shell does for a client while that waits.
package enum Errand: Sendable {
    case logIn(LoginAttempt)
    /// Reads certificates again.
    case refreshCertificates(id: UInt64)
}

/// An errand under way.
struct OpenErrand {
    var session: ClientSession
    var place: UInt64?
    var style: ReplyStyle
}

extension DataPlane {
    /// How many clients of a worker may wait for an errand, at most; others are refused.
    static let errandsMax = 65_536
    /// The longest name of SASL's mechanisms, in bytes (RFC 4422 has 20, memcached 32).
    private static let mechanismBytesMax = 32

    /// A client has come.
    package mutating func open(_ session: ClientSession) {
        guard let users else { return }
        if let fallback = users.fallback {
            enter(session, as: fallback)
            session.state.pointee.login = .offered
        } else {
            session.state.pointee.login = .needed
        }
    }

    /// A client has shown a valid certificate of that name. It is let in as the user of the same name, if there is one.
    package mutating func open(_ session: ClientSession, certificate name: String) {
        guard let user = users?[name], name != Users.defaultName else { return }
        enter(session, as: Credential(user: user, password: nil))
    }

    /// Somebody whom the admin port has let in acts on a tenant's keys, or on nobody's.
    package mutating func open(_ session: ClientSession, administrating tenant: String?) {
        enter(session, as: Credential(user: User(name: "", tenant: tenant, rights: .all), password: nil))
        // No users file has a say in it.
        session.credential = nil
    }

    /// Follows a new users file.
    package mutating func adopt(_ users: Users) { self.users = users }

    /// Whether a client may stay by the users file as it is now; who has not logged in begins anew.
    package mutating func mayStay(_ session: ClientSession) -> Bool {
        guard let users else { return true }
        if let credential = session.credential { return users.admits(credential) }
        if session.state.pointee.login == .needed { open(session) }
        return true
    }

    private mutating func enter(_ session: ClientSession, as credential: Credential) {
        let state = session.state
        session.credential = credential
        state.pointee.rights = credential.user.rights
        state.pointee.isRestricted = credential.user.rights != .all
        state.pointee.tenant = credential.user.tenant.map { StoredKey.number(ofTenant: $0) } ?? 0
        state.pointee.account = state.pointee.tenant == 0 ? nil : account(of: state.pointee.tenant)
        state.pointee.login = .done
    }

    /// Where a tenant's requests are counted.
    private mutating func account(of tenant: UInt32) -> UnsafeMutablePointer<CommandCounters> {
        if let known = accounts[tenant] { return known }
        let account = UnsafeMutablePointer<CommandCounters>.allocate(capacity: 1)
        account.initialize(to: CommandCounters())
        accounts[tenant] = account
        return account
    }

    /// What this worker has counted for tenants so far, by number.
    package var tenantCounters: [UInt32: CommandCounters] { accounts.mapValues(\.pointee) }

    // MARK: - Errands

    package var hasErrands: Bool { !errands.isEmpty }

    /// Whose errand it is.
    package func session(of errand: UInt64) -> ClientSession? { openErrands[errand]?.session }

    /// What the shell is to do; it answers with `finishLogin` or `finishRefresh`.
    package mutating func takeErrands() -> [Errand] {
        if errands.isEmpty { return [] }
        defer { errands = [] }
        return errands
    }

    /// A client waits until its errand is done, and so does all that it sent behind.
    private mutating func begin(
        _ session: ClientSession,
        _ style: ReplyStyle,
        _ errand: (UInt64) -> Errand
    ) -> Bool {
        guard openErrands.count < Self.errandsMax else { return false }
        errandCounter += 1
        let id = UInt64(worker) << 48 | errandCounter
        var format = ReplyFormat(.version)
        format.style = style
        openErrands[id] = OpenErrand(session: session, place: session.reserve(for: format), style: style)
        errands.append(errand(id))
        session.state.pointee.login = .checking
        session.waitsForRequest = true
        return true
    }

    private mutating func end(_ id: UInt64, _ state: LoginState, _ answer: (inout ByteBuffer, ReplyStyle) -> Void) {
        guard let errand = openErrands.removeValue(forKey: id) else { return }
        let session = errand.session
        session.state.pointee.login = state
        if !session.isGone { equip(session) }
        session.fill(errand.place) { answer(&$0, errand.style) }
        resume(session)
    }

    /// What became of a login: who it is, or nil.
    package mutating func finishLogin(_ id: UInt64, _ credential: Credential?) {
        // Whoever failed to log in does not go on as somebody else.
        guard let credential, let session = openErrands[id]?.session else {
            counts.pointee.refusedLogins += 1
            end(id, .needed) { ErrorReplies.write(.authenticationFailure, $1, to: &$0) }
            return
        }
        enter(session, as: credential)
        end(id, .done) { buffer, style in
            if style.language == .binary {
                BinaryResponse.text(style, "Authenticated", to: &buffer)
            } else {
                ResponseWriter.status(.stored, to: &buffer)
            }
        }
    }

    /// What became of new certificates.
    package mutating func finishRefresh(_ id: UInt64, isDone: Bool) {
        end(id, .done) { buffer, style in
            if isDone {
                ResponseWriter.status(.ok, to: &buffer)
            } else {
                ErrorReplies.write(.certificatesKept, style, to: &buffer)
            }
        }
    }

    /// Has new certificates read.
    mutating func refreshCertificates(_ format: ReplyFormat, _ session: ClientSession) {
        guard configuration.hasCertificates, session.state.pointee.tenant == 0 else {
            session.write { format.write(.unknownCommand, to: &$0) }
            return
        }
        if !begin(session, format.style, { .refreshCertificates(id: $0) }) {
            session.write { format.write(.busy, to: &$0) }
        }
    }

    private mutating func logIn(_ name: String, _ password: [UInt8], _ style: ReplyStyle, _ session: ClientSession) {
        counts.pointee.logins += 1
        if begin(session, style, { .logIn(LoginAttempt(id: $0, name: name, password: password)) }) { return }
        counts.pointee.refusedLogins += 1
        session.write { ErrorReplies.write(.authenticationFailure, style, to: &$0) }
    }

    // MARK: - By SASL

    /// Answers which mechanisms there are.
    func answerMechanisms(_ format: ReplyFormat, _ session: ClientSession) {
        session.write {
            if users == nil {
                // That tells clients to go on without.
                format.write(.unknownCommand, to: &$0)
            } else {
                BinaryResponse.text(format.style, "PLAIN", to: &$0)
            }
        }
    }

    mutating func authenticate(
        _ request: Request,
        _ bytes: UnsafeRawBufferPointer,
        _ format: ReplyFormat,
        _ session: ClientSession
    ) {
        func refuse(_ error: ErrorReply) { session.write { format.write(error, to: &$0) } }
        guard users != nil else { return refuse(.unknownCommand) }
        let mechanism = request.key(in: bytes)
        if mechanism.count > Self.mechanismBytesMax { return refuse(.badCommandLine) }
        guard mechanism.elementsEqual("PLAIN".utf8), let login = PlainLogin(request.value(in: bytes)) else {
            counts.pointee.logins += 1
            counts.pointee.refusedLogins += 1
            session.state.pointee.login = .needed
            return refuse(.authenticationFailure)
        }
        logIn(login.name, login.password, format.style, session)
    }

    // MARK: - Before a client is let in

    /// Takes what comes from a client that is not let in, or whose first line may be a login. Returns how many bytes are done
    /// with; nil where the client is let in, and nothing was taken.
    @inline(never)
    mutating func receiveLogin(_ bytes: UnsafeRawBufferPointer, _ session: ClientSession, _ turn: inout Turn) -> Int? {
        let state = session.state
        var consumed = 0
        while state.pointee.login == .needed || state.pointee.login == .offered, !state.pointee.isClosing {
            let rest = UnsafeRawBufferPointer(rebasing: bytes[consumed...])
            guard let first = rest.first else { break }
            guard state.pointee.hasRoom else {
                state.pointee.wantsResume = true
                break
            }
            let isBinary = first == BinaryHeader.requestMagic
            if state.pointee.login == .offered {
                if !isBinary, let count = takeOffer(rest, session) { return count }
                state.pointee.login = .done
                return nil
            }
            guard let count = isBinary ? takePacket(rest, session, &turn) : takeLine(rest, session) else { break }
            consumed += count
        }
        return state.pointee.isClosing ? bytes.count : consumed
    }

    /// The first line of a client that is let in as `default`: a login if the value begins with the name of a user. Nil where
    /// it is something else.
    private mutating func takeOffer(_ bytes: UnsafeRawBufferPointer, _ session: ClientSession) -> Int? {
        switch LoginLine(bytes) {
        case .needMore: return 0
        case .login(_, let value, let consumed):
            let words = bytes[value].split(separator: 0x20, maxSplits: 1, omittingEmptySubsequences: false)
            guard words.count == 2, let name = String(validating: words[0], as: UTF8.self), users?[name] != nil else {
                return nil
            }
            logIn(name, Array(words[1]), ReplyStyle(), session)
            return consumed
        case .version, .quit, .refused, .close: return nil
        }
    }

    /// One line of a client that is not let in; nil where more must come.
    private mutating func takeLine(_ bytes: UnsafeRawBufferPointer, _ session: ClientSession) -> Int? {
        switch LoginLine(bytes) {
        case .needMore: return nil
        case .login(let key, let value, let consumed):
            let words = bytes[value].split(separator: 0x20, maxSplits: 1, omittingEmptySubsequences: false)
            let name = words.count == 2 ? String(validating: words[0], as: UTF8.self) : nil
            if let user = String(validating: bytes[key], as: UTF8.self), users?[user] != nil,
                name.flatMap({ users?[$0] }) == nil
            {
                logIn(user, Array(bytes[value]), ReplyStyle(), session)
            } else {
                logIn(name ?? "", words.count == 2 ? Array(words[1]) : [], ReplyStyle(), session)
            }
            return consumed
        case .version(let consumed):
            session.write { ResponseWriter.status(.version, to: &$0) }
            return consumed
        case .refused(let error, let consumed):
            session.write { ResponseWriter.error(error, to: &$0) }
            // Its value would be read as lines.
            if error == .loginTooLong { session.isClosing = true }
            return consumed
        case .quit, .close:
            session.isClosing = true
            return bytes.count
        }
    }

    /// One packet of a client that is not let in; nil where more must come.
    private mutating func takePacket(
        _ bytes: UnsafeRawBufferPointer,
        _ session: ClientSession,
        _ turn: inout Turn
    ) -> Int? {
        guard bytes.count >= BinaryHeader.byteCount else { return nil }
        let header = BinaryHeader(bytes)
        let isAllowed =
            switch BinaryOpcode(rawValue: header.opcode) {
            case .listMechanisms, .authenticate, .authenticateFurther, .version: true
            default: false
            }
        guard isAllowed, header.bodyLength <= UInt32(LoginLine.valueBytesMax) else {
            var style = ReplyStyle()
            style.language = .binary
            style.opcode = header.opcode
            style.opaque = header.opaque
            session.write { BinaryResponse.error(style, .authenticationFailed, to: &$0) }
            session.isClosing = true
            return bytes.count
        }
        switch session.state.pointee.parser.next(bytes) {
        case .needMore: return nil
        case .request(let request, let consumed):
            run(request, bytes, session, &turn)
            return consumed
        case .refused(let refusal, let consumed):
            session.write { ErrorReplies.write(refusal.error, refusal.style, to: &$0) }
            if refusal.closes { session.isClosing = true }
            return consumed
        case .skip(let consumed): return consumed
        case .refusedStore, .close:
            session.isClosing = true
            return bytes.count
        }
    }

    // MARK: - Rights

    /// Answers a request about a key for which the client lacks a right: a write is not stored, a read is a miss. False where it
    /// lacks none.
    @inline(never)
    mutating func refuse(_ entry: UnsafeMutablePointer<BatchKey>, _ session: ClientSession) -> Bool {
        let rights = session.state.pointee.rights
        let format = entry.pointee.format
        let frame = entry.pointee.frame
        if format.command.isRead {
            // One that also touches or creates is both.
            let needed: Rights = frame.isRead ? .read : [.read, .write]
            if rights.isSuperset(of: needed) { return false }
            respond(frame.key, ReplyView(ReplyHead(.miss)), format, session)
            return true
        }
        // A counter is told.
        let isCounter = format.command == .increment || format.command == .decrement
        if rights.isSuperset(of: isCounter ? [.read, .write] : .write) { return false }
        guard format.isPlaced else { return true }
        session.write { buffer in
            if format.style.language == .binary {
                BinaryResponse.error(format.style, .notStored, to: &buffer)
            } else {
                format.write(frame.key, ReplyView(ReplyHead(.notStored)), timedOut: false, to: &buffer)
            }
        }
        return true
    }
}
