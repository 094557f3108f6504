/// A share of the memory that other keys can borrow, but not take.
package struct Reservation: Hashable, Sendable {
    package enum Keys: Hashable, Sendable {
        /// By its name.
        case tenant(String)
        /// The keys that begin with this text, as clients send them, in any tenant.
        case prefix(String)
        /// The keys that `SessionPrefixes` matches.
        case sessions
        /// Those of them in one tenant. Only a default share has these.
        case tenantSessions(String)

        /// Nil unless it has the form of a `Reservation.name` in the setting.
        package init?(name: String) {
            func rest(after start: String) -> String? {
                name.utf8.starts(with: start.utf8)
                    ? String(decoding: name.utf8.dropFirst(start.utf8.count), as: UTF8.self) : nil
            }
            let keys = rest(after: "tenant:").map(Keys.tenant) ?? rest(after: "prefix:").map(Keys.prefix)
            guard let keys = keys ?? (name == "sessions" ? .sessions : nil) else { return nil }
            self = keys
        }
    }

    /// All of the memory, in the unit of `permille`.
    package static let whole = 1000
    /// Each reservation has several partly filled segments in every shard. The other keys keep at least as much.
    package static let permilleMin = 30
    /// The longest prefix or name of a tenant.
    package static let textBytesMax = 250

    package var keys: Keys
    /// Its share, in tenths of a percent.
    package var permille: Int
    /// Whether it is an application's default share, which no operator has set.
    package let isDefault: Bool

    package init(_ keys: Keys, permille: Int, isDefault: Bool = false) {
        (self.keys, self.permille, self.isDefault) = (keys, permille, isDefault)
    }

    /// As in the setting, such as `tenant:blog`.
    package var name: String {
        switch keys {
        case .tenant(let name): "tenant:\(name)"
        case .prefix(let prefix): "prefix:\(prefix)"
        case .sessions: "sessions"
        case .tenantSessions(let name): "sessions:\(name)"
        }
    }

    /// As in the setting, such as `tenant:blog=12.5%`.
    package var text: String { "\(name)=\(Self.percent(permille))" }

    package static func percent(_ permille: Int) -> String {
        permille.isMultiple(of: 10) ? "\(permille / 10)%" : "\(permille / 10).\(permille % 10)%"
    }
}

/// The setting `store.reserve`: a valid list of reservations, sorted by name so that nodes can compare it.
package struct Reservations: Hashable, Sendable {
    /// Why a list is not valid.
    package enum Problem: Error, Hashable {
        case tooMany
        case tooSmall(Reservation)
        /// Its prefix or tenant is empty, or longer than `Reservation.textBytesMax`.
        case badLength(Reservation)
        case repeated(Reservation)
        case tooLarge(permille: Int)
    }

    /// The limits on explicit reservations, and on default shares.
    package static let countMax = 16
    package static let defaultsMax = 32

    package let list: [Reservation]

    package init() { list = [] }

    package init(_ list: [Reservation]) throws(Problem) {
        self.list = list.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
        let explicit = list.filter { !$0.isDefault }
        guard explicit.count <= Self.countMax, list.count - explicit.count <= Self.defaultsMax else { throw .tooMany }
        for (index, reservation) in list.enumerated() {
            guard reservation.permille >= (reservation.isDefault ? 1 : Reservation.permilleMin) else {
                throw .tooSmall(reservation)
            }
            guard reservation.keys.encoded.text.map({ (1...Reservation.textBytesMax).contains($0.utf8.count) }) ?? true
            else { throw .badLength(reservation) }
            guard !list[..<index].contains(where: { $0.keys == reservation.keys }) else { throw .repeated(reservation) }
        }
        let unreserved = explicit.reduce(Reservation.whole) { $0 - $1.permille }
        guard unreserved >= Reservation.permilleMin, permille < Reservation.whole else {
            throw .tooLarge(permille: permille)
        }
    }

    package var isEmpty: Bool { list.isEmpty }

    /// The sum of the shares.
    package var permille: Int { list.reduce(0) { $0 + $1.permille } }

    /// As the flag takes it.
    package var text: String { list.map(\.text).joined(separator: ",") }
}

// The encoding in the cluster log, node reports and store images. docs/internals/formats.md has the layout.

extension Reservation.Keys {
    fileprivate var encoded: (code: UInt8, text: String?) {
        switch self {
        case .tenant(let name): (1, name)
        case .prefix(let prefix): (2, prefix)
        case .sessions: (3, nil)
        case .tenantSessions(let name): (4, name)
        }
    }

    fileprivate init(code: UInt8, _ reader: inout ByteReader) throws(MalformedBytes) {
        switch code {
        case 1: self = .tenant(try reader.shortText())
        case 2: self = .prefix(try reader.shortText())
        case 3: self = .sessions
        case 4: self = .tenantSessions(try reader.shortText())
        default: throw MalformedBytes()
        }
    }
}

extension Reservations {
    /// Marks the code of a default share.
    private static let defaultFlag: UInt8 = 0x80

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        var list: [Reservation] = []
        for _ in 0..<(try reader.integer(UInt8.self)) {
            let code = try reader.integer(UInt8.self)
            let keys = try Reservation.Keys(code: code & ~Self.defaultFlag, &reader)
            let permille = Int(try reader.integer(UInt16.self))
            list.append(Reservation(keys, permille: permille, isDefault: code & Self.defaultFlag != 0))
        }
        guard let valid = try? Reservations(list), valid.list == list else { throw MalformedBytes() }
        self = valid
    }

    package func append(to buffer: inout ByteBuffer) {
        buffer.append(UInt8(list.count))
        for reservation in list {
            let (code, text) = reservation.keys.encoded
            buffer.append(reservation.isDefault ? code | Self.defaultFlag : code)
            if let text { buffer.appendShortText(text) }
            buffer.appendInteger(UInt16(reservation.permille))
        }
    }

    package var encodedBytes: Int { list.reduce(1) { $0 + 3 + ($1.keys.encoded.text.map { 1 + $0.utf8.count } ?? 0) } }
}
