/// A node or a gateway, as a hot restart sees it.
package protocol Restartable: AnyObject, Sendable {
    var shared: SharedState { get }

    /// Nil if the process has ended before it began.
    func restartFacts() async -> RestartFacts?
    /// What `restart` would answer.
    func restartObstacle(keepsStore: Bool, mayLoseItems: Bool) async -> String?
    /// Begins a hot restart, or returns why it cannot. The arguments are those of `ControlPlane.restartObstacle`.
    func restart(keepsStore: Bool, mayLoseItems: Bool) async -> String?
    /// Stops in order, without a drain.
    func stopByHandoff()
}

/// What a hot restart has to know about the running process.
package struct RestartFacts: Sendable {
    /// Whether the process has completed its start.
    package var isReady: Bool
    /// Whether replicas will take its slices. It then forwards requests for at least 100 ms before it is replaced.
    package var willHandOff = false
}
