import ClusterControl

/// Has a node's control plane verify itself: the cheap invariants after each event, and all of them once a second.
struct ControlCheck {
    private static let completeIntervalNanoseconds: UInt64 = 1_000_000_000

    private var completeAt: UInt64 = 0
    /// A control plane that has failed would fail after each further event.
    private var hasFailed = false

    /// Returns the first violation of the process, once.
    mutating func run(_ control: borrowing ControlPlane, at time: UInt64) -> (any Error)? {
        guard !hasFailed else { return nil }
        let isComplete = time >= completeAt
        if isComplete { completeAt = time + Self.completeIntervalNanoseconds }
        do {
            try control.verify(isComplete: isComplete)
            return nil
        } catch {
            hasFailed = true
            return error
        }
    }
}

extension World {
    func verifyControl(of process: Process) {
        guard let violation = process.controlCheck.run(process.control, at: time) else { return }
        fail("CONTROL INVARIANT: \(process.node.name) breaks \(violation)")
    }
}
