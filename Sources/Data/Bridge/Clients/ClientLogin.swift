import Accounts
import ClusterCore
import MemcacheProtocol

/// How far a client has come with its login. The forms of a login are those that a node accepts.
enum ClientLogin {
    case needed(since: Instant)
    /// The user `default`, whose first line may be a login.
    case offered(Credential)
    case checking(ReplyStyle)
    /// The credential is nil without a users file.
    case done(Credential?)

    init(_ configuration: BridgeConfiguration, now: Instant) {
        if let users = configuration.users {
            self = users.fallback.map { .offered($0) } ?? .needed(since: now)
        } else {
            self = configuration.takesLogins ? .needed(since: now) : .done(nil)
        }
    }

    var rights: Rights {
        switch self {
        case .offered(let credential), .done(let credential?): credential.user.rights
        case .done(nil): .all
        case .needed, .checking: []
        }
    }

    func isRevoked(by users: Users) -> Bool {
        switch self {
        case .offered(let credential), .done(let credential?): !users.admits(credential)
        case .done(nil), .needed, .checking: false
        }
    }

    /// The user and password in a text `set`; nil if it is an ordinary request of the user `default`.
    func credentials(
        key: Bytes,
        value: Bytes,
        _ configuration: BridgeConfiguration
    ) -> (name: String, password: [UInt8])? {
        let users = configuration.users
        if users == nil, let own = configuration.logins[.old], !own.matches(key.text, Array(value)) {
            let start = Array("\(own.name) ".utf8)
            if value.starts(with: start) { return (own.name, Array(value[start.count...])) }
        }
        if let space = value.firstIndex(of: 0x20), let user = users?[value.part(from: 0, count: space).text] {
            return (user.name, Array(value[(space + 1)...]))
        }
        return rights.isEmpty ? (key.text, Array(value)) : nil
    }
}
