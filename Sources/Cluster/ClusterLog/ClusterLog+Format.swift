import ClusterCore
package import Raft
package import SliceTable

// The cluster version in the log, and what a node does with entries that it cannot read.

/// Whether this program can read the snapshot of a stored log.
package enum StoredFormat: Hashable, Sendable {
    case readable
    case damaged
    case newer(found: Int, supported: Int)

    /// - Parameter wasRead: this program has just checked the same log in a preflight, so only the layout is looked at.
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
        return (try? ClusterLog.table(of: stored.snapshot, configuration)) == nil ? .damaged : .readable
    }
}

extension ClusterLog {
    /// The newest profile in the log, committed or not; nil at cluster version 1.
    ///
    /// A restarted node has applied only its snapshot, and must not fall back to what that says.
    package var newestProfile: ClusterProfile? {
        guard let pending = pendingProfile, pending.index > appliedIndex,
            pending.profile.version >= table.version
        else { return table.profile }
        return pending.profile
    }

    /// The entries of a command; nil if this program cannot read them.
    func entries(of command: [UInt8]) -> [TableEntry]? {
        guard let entries = command.withUnsafeBytes({ try? TableEntry.entries(decoding: $0) }) else { return nil }
        for case .configure(let profile) in entries where profile.version > configuration.newestVersion { return nil }
        return entries
    }

    /// Entries are about to be stored, or were found on disk.
    mutating func noteProfiles(in segment: LogSegment) {
        for (offset, entry) in segment.entries.enumerated() {
            guard case .command(let command) = entry.content else { continue }
            for case .configure(let profile) in entries(of: command) ?? [] {
                let index = segment.previousIndex + UInt64(offset) + 1
                // A change of settings that raced with a finalization is ignored when it is applied, too.
                if let earlier = pendingProfile, earlier.index < index, earlier.profile.version > profile.version {
                    continue
                }
                pendingProfile = (profile, index)
            }
        }
    }

    /// Stops serving and voting until the process restarts. Skipping what is committed would make the tables diverge.
    mutating func halt(cannotRead what: String) {
        guard unreadable == nil else { return }
        unreadable =
            "cannot read \(what) of the cluster log; this program supports cluster version "
            + "\(configuration.newestVersion) at most"
    }
}
