/// The keys of one tenant that are sessions, in addition to those of `sessions.prefixes`.
package enum TenantSessions: Hashable, Sendable {
    case all
    case prefixes(SessionPrefixes)

    /// The limit on the prefixes of all tenants together. A flush that spares them sends them for each slice and replica.
    package static let totalBytesMax = 4096

    /// Empty for `all`.
    package var prefixes: [String] { if case .prefixes(let own) = self { own.prefixes } else { [] } }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        switch try reader.integer(UInt8.self) {
        case 0: self = .prefixes(SessionPrefixes(try SessionPrefixes.list(count: try reader.integer(), &reader)))
        case 1: self = .all
        default: throw MalformedBytes()
        }
    }

    func append(to buffer: inout ByteBuffer) {
        buffer.append(self == .all ? 1 : 0 as UInt8)
        if case .prefixes(let own) = self { own.append(to: &buffer) }
    }

    var encodedBytes: Int { if case .prefixes(let own) = self { 1 + own.encodedBytes } else { 1 } }
}
