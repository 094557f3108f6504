package import ClusterControl
package import ClusterCore
package import Raft

/// Keeps a node's identity, cluster log and keyring. Called on the control thread, so no call may wait for the disk.
///
/// A write that has failed is repeated until it succeeds or a later one replaces it. On success, `done` is called again.
package protocol NodeStorage: AnyObject, Sendable {
    /// Stores the known members, and whether the cluster has had three, for the next start.
    func remember(sawThree: Bool, peers: [Endpoint])
    /// Stores this for the next start.
    func keep(_ memory: ClusterMemory)
    /// Stores the data directory's version, in order with the writes of the cluster log. If that fails, later writes wait for it.
    func store(_ version: ClusterVersion)
    /// Writes the cluster keys to disk. Any thread may call `done`, with true on success.
    func store(_ keyRing: [UInt8], done: @escaping @Sendable (Bool) -> Void)
    /// Writes the application list to disk. Any thread may call `done`, once, after the first attempt.
    func store(_ applications: ApplicationList, done: @escaping @Sendable () -> Void)
    /// Persists a write of the cluster log after the earlier ones. Any thread may call `done`, with true on success.
    func store(_ write: LogWrite, done: @escaping @Sendable (Bool) -> Void)
    /// Replaces the cluster log on disk, and calls `done` with true on success.
    func replaceLog(by stored: StoredLog, done: @escaping @Sendable (Bool) -> Void)
    /// Draws the node's next generation, and calls back when it is on disk.
    func beginGeneration(done: @escaping @Sendable (UInt64) -> Void)
    /// The node serves, so its earlier restarts with a new id no longer count against their limit.
    func resetRestartCount()
}
