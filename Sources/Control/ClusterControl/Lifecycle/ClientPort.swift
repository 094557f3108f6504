import ClusterCore

/// Whether a node listens for clients, and whether it accepts them.
///
/// A former member listens from its start, so that clients see no refusal during a quick restart. Their connections wait
/// in the kernel until the node can forward requests. If that takes long, a refusal is better: clients then try another node.
///
/// A node that starts alone listens from its start too. Its clients have no other node, so it does not call `queue`, and
/// they wait without a limit. A new node with seeds refuses them until it can answer, because a join may take any time.
package struct ClientPort: Sendable {
    package enum Action: Hashable, Sendable {
        /// Open the listeners if they are closed, and accept connections.
        case accept
        case close
    }

    private enum State: Hashable, Sendable {
        case closed
        case queueing(until: Instant)
        case accepting
    }

    static let queueMilliseconds: UInt64 = 2000

    private var state = State.closed

    var isAccepting: Bool { state == .accepting }

    /// The shell has opened the listeners.
    mutating func queue(now: Instant) { state = .queueing(until: now.advanced(byMilliseconds: Self.queueMilliseconds)) }

    mutating func advance(to now: Instant, canAnswer: Bool) -> Action? {
        switch state {
        case .closed where canAnswer, .queueing where canAnswer:
            state = .accepting
            return .accept
        case .queueing(let until) where until <= now:
            state = .closed
            return .close
        default: return nil
        }
    }

    mutating func close() { state = .closed }
}
