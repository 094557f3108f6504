import CacheStore
import ClusterCore

/// Assigns the versions of a shard's writes. A version is a Unix time in milliseconds followed by 16 more bits.
struct VersionStamps {
    /// Replicas treat all lower versions as fully replicated.
    private var settledVersion: UInt64 = 0

    /// The version of a new write: above all that the slice has seen, and from the clock if that is higher.
    ///
    /// The lowest bits come from the epoch. A replaced primary may have unreplicated writes. If one of their versions
    /// were reused, that node's resync would take two different values for the same one.
    /// The bits above them rise with every write, because short CAS uniques derive from those alone.
    func next(_ row: UnsafeMutablePointer<SliceRow>, epoch: UInt32, _ now: Now) -> UInt64 {
        let least = max(
            now.unixMilliseconds << 16,
            (row.pointee.newest | 0xff) + 1,
            row.pointee.floor + 1,
            row.pointee.flushVersion + 1,
            settledVersion
        )
        let version = least & ~0xff | UInt64(epoch & 0xff)
        return version < least ? version + 0x100 : version
    }

    /// Returns a version before which all replicas have every write. No later write gets an earlier version.
    ///
    /// - Parameter oldestPending: the version of the oldest write that a replica may lack.
    mutating func settle(oldestPending: UInt64, _ now: Now) -> UInt64 {
        let settled = min(now.unixMilliseconds << 16, oldestPending)
        // The wall clock may jump back, and what is written then must not pass for older.
        settledVersion = max(settledVersion, settled)
        return settled
    }
}
