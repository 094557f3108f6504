import ClusterCore
package import Raft
import SliceTable

/// Whether this program can read the snapshot of a stored log.
package enum StoredFormat: Hashable, Sendable {
    case readable
    case damaged
    case newer(found: Int, supported: Int)

    /// - Parameter wasRead: this program has just checked the same log in a preflight, so only the layout is checked.
    package static func check(
        _ stored: StoredLog,
        sliceCount: Int = Slice.count,
        wasRead: Bool = false
    ) -> StoredFormat {
        if let layout = stored.snapshot.state.first, layout > SliceTable.newestLayout {
            return .newer(found: Int(layout), supported: Int(SliceTable.newestLayout))
        }
        if wasRead { return .readable }
        var configuration = ClusterLogConfiguration()
        configuration.sliceCount = sliceCount
        return (try? AppliedLog.table(of: stored.snapshot, configuration)) == nil ? .damaged : .readable
    }
}
