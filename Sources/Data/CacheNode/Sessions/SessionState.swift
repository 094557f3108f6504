import Accounts
import ClusterCore
import MemcacheProtocol

/// All that a session knows of its client: who it is, and how far its current request has come.
///
/// A plain value that refers to nothing in the process, so it can be carried to another: see `ClientSession.exportState` and
/// `DataPlane.restoreSession`. Being `Sendable`, it cannot gain a pointer or a session's reference unnoticed.
package struct SessionState: Sendable {
    /// Where a partly answered multi-get resumes.
    struct Remainder {
        var command = Request.Command.get
        var exptime: Int64 = 0
        /// Where the next key starts, where the last one ends, and where the next request starts, from the start of
        /// the request. Nothing remains where `length` is 0.
        var keyOffset = 0
        var keysEnd = 0
        var length = 0
    }

    var wantsResume = false
    var isClosing = false
    var login = LoginState.done
    private(set) var rights = Rights.all
    /// The client lacks some right or gets no replies, so each request must be checked.
    private(set) var isRestricted = false
    /// See `DataPlane.discardReplies`. No restart passes it on, because the next process sees the state of the socket.
    private(set) var discardsReplies = false
    var isSecured = false
    /// The admin port has opened the session, which no restart passes on.
    var isAdministrator = false
    /// The number of the client's tenant; 0 is none. See `StoredKey`.
    private(set) var tenant: UInt32 = 0
    /// The client has come to a tenant's listener, so `tenant` is not 0 and never changes.
    private(set) var isConfined = false
    /// When a request last timed out. The requests right behind it have already waited as long.
    var gaveUpAt = Instant(nanoseconds: 0)
    /// The client has sent its unexecuted requests no earlier; zero if that is unknown. See `AbandonmentWatch`.
    var sentAfter = Instant(nanoseconds: 0)
    /// See `RequestFrame.writer`; 0 before the first request that carries it.
    private(set) var writer: UInt32 = 0
    var parser: RequestParser
    var remainder = Remainder()
    /// A dump that is being written; nothing else is read meanwhile.
    var listing: KeyListing?
    /// What the client watches; empty unless it has sent `watch`.
    private(set) var watched: WatchTopics = []
    /// The credential that a new users file must still admit; nil before a login, or if no users file applies.
    private(set) var credential: Credential?

    init(itemBytesMax: Int) {
        parser = RequestParser(itemBytesMax: itemBytesMax)
    }

    /// A connection keeps the first number that it gets.
    mutating func assignWriter(_ number: @autoclosure () -> UInt32) { if writer == 0 { writer = number() } }

    mutating func discardReplies() { (discardsReplies, isRestricted) = (true, true) }

    mutating func beginWatching(_ topics: WatchTopics) {
        watched = topics
        parser.skipRest()
    }

    /// The tenant of the listener that the client has come to; 0 is none.
    package var listenerTenant: UInt32 { isConfined ? tenant : 0 }

    /// Gives the client all rights in the tenant of its listener, without a login.
    mutating func confine(to tenant: UInt32) {
        precondition(tenant != 0, "a listener without a tenant confines no client")
        (self.tenant, isConfined) = (tenant, true)
        (credential, rights, isRestricted, login) = (nil, .all, false, .done)
    }

    /// Whether the client's listener allows a login as this user.
    func mayBecome(_ user: User) -> Bool { !isConfined || user.tenant.map(StoredKey.number(ofTenant:)) == tenant }

    /// Logs the client in as a user.
    ///
    /// - Parameter isRevocable: false if the login does not depend on the users file.
    mutating func admit(_ credential: Credential, isRevocable: Bool = true) {
        precondition(mayBecome(credential.user), "user \(credential.user.name) would leave tenant \(tenant)")
        self.credential = isRevocable ? credential : nil
        rights = credential.user.rights
        isRestricted = credential.user.rights != .all || discardsReplies
        tenant = credential.user.tenant.map { StoredKey.number(ofTenant: $0) } ?? 0
        login = .done
    }
}
