/// Why a node refuses a gateway's request. Repeating the request does not help.
package enum Denial: UInt64, Sendable {
    /// The gateway's key lacks the tenant or a right.
    case key = 0
    /// The node's settings forbid flushes or key listings.
    case setting = 1

    /// Nil unless the status is `denied`.
    package init?(_ head: ReplyHead) {
        guard head.status == .denied else { return nil }
        self = Denial(rawValue: head.number) ?? .key
    }

    package var head: ReplyHead { ReplyHead(.denied, number: rawValue) }
}
