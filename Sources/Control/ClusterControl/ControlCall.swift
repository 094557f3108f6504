package import CacheNode
package import ClusterCore

/// The time and the output buffers of a call to the control plane. The shell keeps one, sets `now` before each call,
/// and carries out the output afterwards.
package struct ControlCall: ~Copyable {
    /// Frames to other nodes.
    package var turn: Turn
    package var effects: [ControlEffect] = []

    package init(now: Now) {
        turn = Turn(Context(now: now, leaseUntil: Instant(nanoseconds: 0)))
    }

    package var now: Now {
        get { turn.context.now }
        set { turn.context.now = newValue }
    }

    package var isEmpty: Bool { turn.isEmpty && effects.isEmpty }

    mutating func send(_ command: ReplicationCommand) { effects.append(.command(command)) }
}
