package import CacheNode
package import ClusterControl
package import ClusterCore
package import Reactor

/// What a node starts with besides its configuration.
package struct Inheritance: Sendable {
    /// The items in the arena.
    package struct Store: Sendable {
        package var origin: StoreCheckpoint.Origin
        /// Until when they may be used.
        package var validUntil: Instant
        /// Reads the checkpoint, which can have megabytes, and copies the items into the arena if they are in another
        /// one. It is called once.
        package var load: @Sendable () -> StoreCheckpoint

        package init(
            origin: StoreCheckpoint.Origin,
            validUntil: Instant,
            load: @escaping @Sendable () -> StoreCheckpoint
        ) {
            self.origin = origin
            self.validUntil = validUntil
            self.load = load
        }
    }

    /// The store's memory. Nil: private memory, which cannot be passed on.
    package var arena: SharedArena?
    /// Nil if the arena is blank.
    package var store: Store?
    /// Present if the configuration has a disk.
    package var disk: DiskTier?
    /// Nil unless a hot restart has started the process.
    package var routes: KeptRoutes?
    package var connections = InheritedConnections()
    package var deletes = KeptDeletes.Contents()
    package var misses: MissSummary?

    package init() {}
}
