package import CacheNode
package import ClusterControl
package import ClusterCore
package import Reactor

/// What a node starts with besides its configuration.
package struct Inheritance: Sendable {
    /// The store's memory. Nil: private memory, which cannot be passed on.
    package var arena: SharedArena?
    /// What the arena holds, and until when it may be used; nil if it is blank.
    package var store: (checkpoint: StoreCheckpoint, validUntil: Instant)?
    /// Nil unless a hot restart has started the process.
    package var routes: KeptRoutes?
    package var connections: [KeptConnection] = []

    package init() {}
}
