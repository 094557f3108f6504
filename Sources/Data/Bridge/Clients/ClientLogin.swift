import Accounts
import ClusterCore
import MemcacheProtocol

/// How far a client has come with its login. The forms of a login are those that a node accepts.
enum ClientLogin {
    case needed(since: Instant)
    /// The user `default`, whose first line may be a login.
    case offered(Rights)
    case checking(ReplyStyle)
    case done(Rights)

    init(_ users: Users?, now: Instant) {
        self = users == nil ? .done(.all) : users?.fallback.map { .offered($0.user.rights) } ?? .needed(since: now)
    }

    var rights: Rights {
        switch self {
        case .offered(let rights), .done(let rights): rights
        case .needed, .checking: []
        }
    }

    /// The user and password in a text `set`; nil if it is an ordinary request of the user `default`.
    func credentials(key: Bytes, value: Bytes, users: Users?) -> (name: String, password: [UInt8])? {
        if let space = value.firstIndex(of: 0x20), let user = users?[value.part(from: 0, count: space).text] {
            return (user.name, Array(value[(space + 1)...]))
        }
        return rights.isEmpty ? (key.text, Array(value)) : nil
    }
}
