package import CacheStore

/// A node's `store.compression`, and when it takes effect.
package struct CompressionSetting: Hashable, Sendable {
    package static let off = CompressionSetting(.off)

    private let mode: CompressionMode
    /// The value `auto`: compression makes up for the memory that replicas take, so it applies only where there are some.
    private let isAutomatic: Bool

    package init(_ mode: CompressionMode, isAutomatic: Bool = false) {
        (self.mode, self.isAutomatic) = (mode, isAutomatic)
    }

    /// - Parameter hasPeer: whether another member stores items. One that is down counts, or a failure would shrink the cache.
    func mode(replicas: Int, hasPeer: @autoclosure () -> Bool) -> CompressionMode {
        !isAutomatic || (replicas > 0 && hasPeer()) ? mode : .off
    }
}
