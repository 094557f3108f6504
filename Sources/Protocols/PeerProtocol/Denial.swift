/// Why a node refuses a gateway's request. Repeating the request does not help.
public enum Denial: UInt64, Sendable {
    /// The gateway's key lacks the tenant or a right.
    case key = 0
    /// The node's settings forbid flushes or key listings.
    case setting = 1
}
