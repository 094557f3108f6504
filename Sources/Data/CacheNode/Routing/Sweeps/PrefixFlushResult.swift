/// How a flush by prefix has ended.
package enum PrefixFlushResult: Hashable, Sendable {
    case done
    /// Some slices were not flushed, because they still had too many rules of earlier flushes.
    case awaitsSweep
    /// Some slices may not have been flushed, because their primaries have not answered in time.
    case failed
}
