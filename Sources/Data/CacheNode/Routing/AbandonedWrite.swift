import PeerProtocol

// A client that times out closes its connection and carries on through another node. If its write were executed after that,
// it would undo the client's later writes. So a write is *abandoned* if it is overdue and its client has closed.
//
// The node that has the connection decides that (`AbandonmentWatch`): before it executes a write, and whenever it sends one
// on. A primary cannot see the client. It returns an overdue write to the coordinator if the slice was written meanwhile.

/// What is done in place of an abandoned write.
enum AbandonedWrite {
    /// It cannot bring an old value back.
    case execute
    /// The client may not repeat it, so the value that it was to replace must not stay.
    case deleteKey
    /// Deleting the key could release another client's lock.
    case drop

    /// A write that has waited this long is overdue. The shortest default timeout of a library is 100 ms. The rest is a margin
    /// for the way from the client and for the rate of the primary's clock.
    static let overdueMilliseconds: UInt64 = 75
    /// How long a write that a primary has returned so often may still take to arrive. Without this, a slice that is written
    /// all the time would starve it.
    static func graceMilliseconds(refusals: UInt8) -> UInt64 { refusals < 2 ? 0 : 1 << UInt64(min(refusals, 16)) }

    @inline(__always)
    init(_ verb: RequestFrame.Verb) {
        switch verb {
        case .set, .replace, .append, .prepend, .increment, .decrement: self = .deleteKey
        case .add, .compareAndSet, .touch: self = .drop
        case .get, .getAndTouch, .metaGet, .inspect, .list, .delete, .discard, .flush: self = .execute
        }
    }
}
