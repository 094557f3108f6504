/// What becomes of the items after the quorum was lost for longer than a failover takes (`cluster.after-outage`).
/// Applications cannot invalidate anything in that time. To flush means that all items except sessions are removed.
package enum OutagePolicy: String, CaseIterable, Sendable {
    /// Flush if more than half of the members' weight has lost its memory, as a memcached pool would have.
    case auto
    case keep
    case flush

    /// In the cluster log.
    var code: UInt8 {
        switch self {
        case .auto: 0
        case .keep: 1
        case .flush: 2
        }
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        let code: UInt8 = try reader.integer()
        guard let policy = Self.allCases.first(where: { $0.code == code }) else { throw MalformedBytes() }
        self = policy
    }
}
