package import CacheStore
import ClusterCore

/// A node's `store.compression`, and when it takes effect.
package struct CompressionSetting: Hashable, Sendable {
    package static let off = CompressionSetting(.off)

    private let mode: CompressionMode
    /// The value `auto`: compression makes up for the memory that replicas take, so it applies only where there are some.
    private let isAutomatic: Bool

    package init(_ mode: CompressionMode, isAutomatic: Bool = false) {
        (self.mode, self.isAutomatic) = (mode, isAutomatic)
    }

    /// Release 0.4 cannot read compressed items. `auto` also waits while the node may return to 0.5, so that an upgrade
    /// changes nothing before its finalization.
    ///
    /// - Parameter hasPeer: whether another member stores items. One that is down counts, or a failure would shrink the cache.
    func mode(at version: ClusterVersion, replicas: Int, hasPeer: @autoclosure () -> Bool) -> CompressionMode {
        let applies = isAutomatic ? version >= .fifth && replicas > 0 && hasPeer() : version >= .fourth
        return applies ? mode : .off
    }

    /// Nil unless the operator has asked for compression that the cluster version does not allow.
    func warning(at version: ClusterVersion) -> String? {
        guard mode != .off, !isAutomatic, version < .fourth else { return nil }
        return """
            compression is configured but off, because it needs cluster version \(ClusterVersion.fourth): upgrade all \
            nodes, then run 'henge upgrade finalize'
            """
    }
}
