import Accounts
import ClusterCore
import MemcacheProtocol

/// All that a session knows of its client: who it is, and how far its current request has come.
///
/// A plain value that refers to nothing in the process, so it can be carried to another: see `ClientSession.exportState` and
/// `DataPlane.restoreSession`. Being `Sendable`, it cannot gain a pointer or a session's reference unnoticed.
package struct SessionState: Sendable {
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

    var wantsResume = false
    var isClosing = false
    var login = LoginState.done
    private(set) var rights = Rights.all
    /// Some right is missing: each request is looked at.
    private(set) var isRestricted = false
    var isSecured = false
    /// The admin port has opened the session, which no restart passes on.
    var isAdministrator = false
    /// The number of the client's tenant; 0 is none. See `StoredKey`.
    private(set) var tenant: UInt32 = 0
    /// When a request was given up last: what comes right after it has waited as long.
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
    /// What the users file must go on admitting; nil where nobody asks, or the client has not said who it is.
    private(set) var credential: Credential?

    init(itemBytesMax: Int) {
        parser = RequestParser(itemBytesMax: itemBytesMax)
    }

    /// A connection keeps the first number that it gets.
    mutating func assignWriter(_ number: @autoclosure () -> UInt32) { if writer == 0 { writer = number() } }

    mutating func beginWatching(_ topics: WatchTopics) {
        watched = topics
        parser.skipRest()
    }

    /// Lets the client in as a user.
    ///
    /// - Parameter isRevocable: false if no users file has a say in it.
    mutating func admit(_ credential: Credential, isRevocable: Bool = true) {
        self.credential = isRevocable ? credential : nil
        rights = credential.user.rights
        isRestricted = credential.user.rights != .all
        tenant = credential.user.tenant.map { StoredKey.number(ofTenant: $0) } ?? 0
        login = .done
    }
}
