package import Accounts
import ClusterCore
import MemcacheProtocol
import PeerProtocol

// Client authentication.
//
// Without a users file, all clients have all rights, and none of this costs anything. With one, a client starts as the
// user `default` or unauthenticated, and authenticates with a certificate or a password:
//
//     needed ───── login ─────▶ checking ── right ──▶ done
//       ▲                          │                   │  binary clients may log in at any time
//       └── wrong, in binary ──────┘◀── login ─────────┘  a wrong text login closes the connection
//     offered: `default`, whose first line may be a login; then done
//
// A client at a tenant's listener starts in that tenant, as if it were `default`, and can log in only as one of its users.
// It needs no login, so a first `set` that looks like one stays in its input during the check. With a wrong password it then
// runs as a `set`, which reaches no other keys than a login would.
//
// Password checks are slow, so they run elsewhere: the shell takes `jobs` and reports their results.

/// How far a client has come with its login.
enum LoginState: UInt8 {
    case done
    case offered
    case needed
    case checking
    /// The `set` at the front of the input may carry a password, which could not be checked.
    case unchecked
}

/// Work that the shell does in the background while a client waits.
package enum BackgroundJob: Sendable {
    case logIn(LoginAttempt)
    /// Reads certificates again.
    case refreshCertificates(id: UInt64)
}

/// Logs a worker's clients in, and keeps the background jobs that they wait for.
struct Authenticator: ~Copyable {
    /// The result of processing an unauthenticated client's input.
    enum LoginStep {
        case needMore
        /// This many bytes were consumed.
        case consumed(Int)
        /// A request that is allowed before a login, to be run by the caller.
        case request(Request, consumed: Int)
    }

    /// A background job under way.
    private struct OpenJob {
        var session: ClientSession
        var place: UInt64?
        var style: ReplyStyle
        /// The length of the `set` that waits in the session's input; nil if the job's request is consumed.
        var setBytes: Int?
        /// The name with which the client logs in.
        var user: String?
    }

    /// How many clients of a worker may wait for a background job, at most; others are refused.
    static let jobsMax = 65_536
    /// The longest name of SASL's mechanisms, in bytes (RFC 4422 has 20, memcached 32).
    private static let mechanismBytesMax = 32

    private let worker: UInt16
    /// Whether clients may connect by TLS.
    private let hasCertificates: Bool
    private let isGateway: Bool
    /// The users that may log in; nil if clients need no login.
    private(set) var users: Users?
    private var jobs: [BackgroundJob] = []
    private var openJobs: [UInt64: OpenJob] = [:]
    private var jobCounter: UInt64 = 0
    /// Refused logins since the last `takeRefusals`, by tenant and address.
    private var refusals: [UInt32: [IPAddress?: UInt64]] = [:]

    init(worker: UInt16, users: Users?, hasCertificates: Bool, isGateway: Bool) {
        self.worker = worker
        self.users = users
        self.hasCertificates = hasCertificates
        self.isGateway = isGateway
    }

    /// Opens the session of a new client connection.
    ///
    /// - Parameter tenant: that of its listener; 0 is none.
    func open(_ session: ClientSession, tenant: UInt32, _ responder: inout Responder) {
        guard tenant == 0 else {
            session.storage.pointee.state.confine(to: tenant)
            if users != nil { session.storage.pointee.state.login = .offered }
            return responder.assignAccount(to: session)
        }
        guard let users else { return }
        if let fallback = users.fallback {
            enter(session, as: fallback, &responder)
            session.storage.pointee.state.login = .offered
        } else {
            session.storage.pointee.state.login = .needed
        }
    }

    /// Opens a session with a verified client certificate. It is logged in as the user of that name, if there is one.
    func open(_ session: ClientSession, certificate name: String, _ responder: inout Responder) {
        guard let user = users?[name], name != Users.defaultName, session.storage.pointee.state.mayBecome(user) else {
            return
        }
        enter(session, as: Credential(user: user, password: nil), &responder)
    }

    /// Opens a session that the admin port has authorized, for a tenant's keys or, with nil, for keys without a tenant.
    func open(_ session: ClientSession, administrating tenant: String?, _ responder: inout Responder) {
        let credential = Credential(user: User(name: "", tenant: tenant, rights: .all), password: nil)
        enter(session, as: credential, isRevocable: false, &responder)
        session.storage.pointee.state.isAdministrator = true
    }

    /// Applies a new users file.
    mutating func adopt(_ users: Users) { self.users = users }

    /// Whether the current users file still admits the client. A session that still needs a login is opened again.
    func mayStay(_ session: ClientSession, _ responder: inout Responder) -> Bool {
        if let credential = session.storage.pointee.state.credential { return users?.admits(credential) ?? true }
        if session.storage.pointee.state.login == .needed {
            open(session, tenant: session.storage.pointee.state.listenerTenant, &responder)
        }
        return true
    }

    private func enter(
        _ session: ClientSession,
        as credential: Credential,
        isRevocable: Bool = true,
        _ responder: inout Responder
    ) {
        session.storage.pointee.state.admit(credential, isRevocable: isRevocable)
        responder.assignAccount(to: session)
        notePassword(of: session)
    }

    /// Counts a session whose password has a successor, so that `henge app rotate --finish` can name its host.
    func notePassword(of session: ClientSession) {
        if session.storage.pointee.state.credential.flatMap({ users?.isOld($0) }) == true {
            session.account?.rare.oldPasswords += 1
        }
    }

    /// Counts a refusal for the user's tenant. Without a known user it counts for that of the listener, or for a gateway's only one.
    private mutating func noteRefusal(of session: ClientSession, as name: String? = nil) {
        guard let users else { return }
        var tenant = session.storage.pointee.state.listenerTenant
        if let name, let user = users[name] {
            if let own = user.tenant { tenant = StoredKey.number(ofTenant: own) }
        } else if tenant == 0, isGateway, users.tenants.count == 1 {
            tenant = users.tenants.keys.first ?? 0
        }
        guard tenant != 0, refusals[tenant]?.count ?? 0 < ClientAccounts.accountsMax else { return }
        refusals[tenant, default: [:]][session.peer, default: 0] += 1
    }

    /// The logins that were refused since the last call.
    mutating func takeRefusals() -> [ClientUsage] {
        var all: [ClientUsage] = []
        for (tenant, addresses) in exchange(&refusals, with: [:]) {
            for (address, count) in addresses {
                var counts = TenantCounts()
                counts.refusedLogins = count
                all.append(ClientUsage(tenant: tenant, address: address, connections: 0, counts: counts))
            }
        }
        return all
    }

    // MARK: - Background jobs

    var hasJobs: Bool { !jobs.isEmpty }

    /// The session that waits for a background job.
    func session(of job: UInt64) -> ClientSession? { openJobs[job]?.session }

    /// Takes the background jobs for the shell, which reports their results with `finishLogin` or `finishRefresh`.
    mutating func takeJobs() -> [BackgroundJob] {
        if jobs.isEmpty { return [] }
        defer { jobs = [] }
        return jobs
    }

    /// Starts a background job. The client's later requests wait until it is done.
    private mutating func begin(
        _ session: ClientSession,
        _ style: ReplyStyle,
        setBytes: Int? = nil,
        user: String? = nil,
        _ job: (UInt64) -> BackgroundJob
    ) -> Bool {
        guard openJobs.count < Self.jobsMax else { return false }
        jobCounter += 1
        let id = UInt64(worker) << 48 | jobCounter
        var format = ReplyFormat(.version)
        format.style = style
        let place = session.reserve(for: format)
        openJobs[id] = OpenJob(session: session, place: place, style: style, setBytes: setBytes, user: user)
        jobs.append(job(id))
        session.storage.pointee.state.login = .checking
        session.waitsForRequest = true
        return true
    }

    private mutating func end(
        _ id: UInt64,
        _ state: LoginState,
        _ scheduler: inout SessionScheduler,
        _ answer: (inout ByteBuffer, ReplyStyle) -> Void
    ) {
        guard let job = openJobs.removeValue(forKey: id) else { return }
        let session = job.session
        session.storage.pointee.state.login = state
        if !session.isGone { scheduler.equip(session) }
        session.fill(job.place) { answer(&$0, job.style) }
        scheduler.resume(session)
    }

    /// See `DataPlane.finishLogin`.
    mutating func finishLogin(_ id: UInt64, _ credential: Credential?, isWrong: Bool, _ responder: inout Responder) {
        guard let job = openJobs[id] else { return }
        let session = job.session
        // A failed login also ends the session's previous identity. The user may have been revoked since the check.
        guard let credential, users?.admits(credential) ?? true,
            session.storage.pointee.state.mayBecome(credential.user)
        else {
            responder.metrics.counts.pointee.refusedLogins += 1
            if job.setBytes != nil, credential == nil {
                return end(id, isWrong ? .done : .unchecked, &responder.scheduler) { _, _ in }
            }
            noteRefusal(of: session, as: job.user)
            if job.style.language != .binary { session.closeWithinRequest() }
            end(id, .needed, &responder.scheduler) { ErrorReplies.write(.authenticationFailure, $1, to: &$0) }
            return
        }
        if let count = job.setBytes { session.storage.pointee.state.parser.skip(count) }
        enter(session, as: credential, &responder)
        end(id, .done, &responder.scheduler) { buffer, style in
            if style.language == .binary {
                BinaryResponse.text(style, "Authenticated", to: &buffer)
            } else {
                ResponseWriter.status(.stored, to: &buffer)
            }
        }
    }

    /// Delivers the result of a certificate reload.
    mutating func finishRefresh(_ id: UInt64, isDone: Bool, _ scheduler: inout SessionScheduler) {
        end(id, .done, &scheduler) { buffer, style in
            if isDone {
                ResponseWriter.status(.ok, to: &buffer)
            } else {
                ErrorReplies.write(.certificatesKept, style, to: &buffer)
            }
        }
    }

    /// Starts a certificate reload.
    mutating func refreshCertificates(_ format: ReplyFormat, _ session: ClientSession) {
        guard hasCertificates, session.tenant == 0 else {
            session.write { format.write(.unknownCommand, to: &$0) }
            return
        }
        if !begin(session, format.style, { .refreshCertificates(id: $0) }) {
            session.write { format.write(.busy, to: &$0) }
        }
    }

    private mutating func logIn(
        _ name: String,
        _ password: [UInt8],
        _ style: ReplyStyle,
        setBytes: Int? = nil,
        _ session: ClientSession,
        _ metrics: borrowing ClientMetrics
    ) {
        metrics.counts.pointee.logins += 1
        let job: (UInt64) -> BackgroundJob = { .logIn(LoginAttempt(id: $0, name: name, password: password)) }
        if begin(session, style, setBytes: setBytes, user: name, job) { return }
        metrics.counts.pointee.refusedLogins += 1
        if setBytes != nil {
            session.storage.pointee.state.login = .unchecked
            session.wantsResume = true
            return
        }
        noteRefusal(of: session, as: name)
        session.write { ErrorReplies.write(.authenticationFailure, style, to: &$0) }
        if style.language != .binary { session.closeWithinRequest() }
    }

    // MARK: - SASL

    /// Replies with the supported SASL mechanisms.
    func answerMechanisms(_ format: ReplyFormat, _ session: ClientSession) {
        session.write {
            if users == nil {
                // This makes clients continue without authentication.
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
        _ session: ClientSession,
        _ metrics: borrowing ClientMetrics
    ) {
        func refuse(_ error: ErrorReply) { session.write { format.write(error, to: &$0) } }
        guard users != nil else { return refuse(.unknownCommand) }
        let mechanism = request.key(in: bytes)
        if mechanism.count > Self.mechanismBytesMax { return refuse(.badCommandLine) }
        guard mechanism.elementsEqual("PLAIN".utf8), let login = PlainLogin(request.value(in: bytes)) else {
            metrics.counts.pointee.logins += 1
            metrics.counts.pointee.refusedLogins += 1
            session.storage.pointee.state.login = .needed
            noteRefusal(of: session)
            return refuse(.authenticationFailure)
        }
        logIn(login.name, login.password, format.style, session, metrics)
    }

    // MARK: - Unauthenticated clients

    /// Processes one line or packet of an unauthenticated client. `bytes` is not empty.
    mutating func take(
        _ bytes: UnsafeRawBufferPointer,
        _ session: ClientSession,
        _ metrics: borrowing ClientMetrics
    ) -> LoginStep {
        if bytes[0] == BinaryHeader.requestMagic { return takePacket(bytes, session) }
        return takeLine(bytes, session, metrics).map(LoginStep.consumed) ?? .needMore
    }

    /// Processes the first line of a client that needs no login. Returns the number of bytes consumed; nil if the line
    /// is an ordinary request.
    mutating func takeOffer(
        _ bytes: UnsafeRawBufferPointer,
        _ session: ClientSession,
        _ metrics: borrowing ClientMetrics
    ) -> Int? {
        if bytes.first == BinaryHeader.requestMagic { return nil }
        switch LoginLine(bytes) {
        case .needMore: return 0
        case .login(let key, let value, let consumed) where session.storage.pointee.state.isConfined:
            guard let (name, password) = login(inValue: bytes[value]) ?? login(inKey: bytes[key], bytes[value]),
                password.count <= PasswordHash.passwordBytesMax, users?.passwords(of: name).isEmpty == false
            else { return nil }
            logIn(name, password, ReplyStyle(), setBytes: consumed, session, metrics)
            return 0
        case .login(_, let value, let consumed):
            // A wrong password must fail here, or the client would go on with the keys of `default`.
            guard let (name, password) = login(inValue: bytes[value]) else { return nil }
            logIn(name, password, ReplyStyle(), session, metrics)
            return consumed
        case .version, .quit, .unauthenticated, .malformed, .close: return nil
        }
    }

    private typealias Login = (name: String, password: [UInt8])
    private typealias Field = UnsafeRawBufferPointer.SubSequence

    /// memcached's form of a text login: the value has a user's name, a space and the password.
    private func login(inValue value: Field) -> Login? {
        guard let space = value.firstIndex(of: 0x20) else { return nil }
        return login(inKey: value[..<space], value[(space + 1)...])
    }

    /// The form of hosted caches: the key is a user's name, and the value is the password.
    private func login(inKey key: Field, _ value: Field) -> Login? {
        guard let name = String(validating: key, as: UTF8.self), users?[name] != nil else { return nil }
        return (name, Array(value))
    }

    /// Processes one line of an unauthenticated client; nil if the input is incomplete.
    private mutating func takeLine(
        _ bytes: UnsafeRawBufferPointer,
        _ session: ClientSession,
        _ metrics: borrowing ClientMetrics
    ) -> Int? {
        switch LoginLine(bytes) {
        case .needMore: return nil
        case .login(let key, let value, let consumed):
            let known = login(inValue: bytes[value]) ?? login(inKey: bytes[key], bytes[value])
            // An unknown user is checked too, so that the time does not reveal which users exist.
            let words = bytes[value].split(separator: 0x20, maxSplits: 1, omittingEmptySubsequences: false)
            let (name, password) =
                known ?? (words.count == 2 ? (String(decoding: words[0], as: UTF8.self), Array(words[1])) : ("", []))
            logIn(name, password, ReplyStyle(), session, metrics)
            return consumed
        case .version(let consumed):
            session.write { ResponseWriter.status(.version, to: &$0) }
            return consumed
        case .unauthenticated(let consumed):
            noteRefusal(of: session)
            session.write { ResponseWriter.error(.unauthenticated, to: &$0) }
            return consumed
        case .malformed(let error, let consumed):
            session.write { ResponseWriter.error(error, to: &$0) }
            session.closeWithinRequest()
            return consumed
        case .quit, .close:
            session.isClosing = true
            return bytes.count
        }
    }

    /// Processes one binary packet of an unauthenticated client.
    private mutating func takePacket(_ bytes: UnsafeRawBufferPointer, _ session: ClientSession) -> LoginStep {
        guard bytes.count >= BinaryHeader.byteCount else { return .needMore }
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
            noteRefusal(of: session)
            session.write { BinaryResponse.error(style, .authenticationFailed, to: &$0) }
            session.isClosing = true
            return .consumed(bytes.count)
        }
        switch session.storage.pointee.state.parser.next(bytes) {
        case .needMore: return .needMore
        case .request(let request, let consumed): return .request(request, consumed: consumed)
        case .refused(let refusal, let consumed):
            session.write { ErrorReplies.write(refusal.error, refusal.style, to: &$0) }
            if refusal.closes { session.isClosing = true }
            return .consumed(consumed)
        case .skip(let consumed): return .consumed(consumed)
        case .refusedStore, .close:
            session.isClosing = true
            return .consumed(bytes.count)
        }
    }
}
