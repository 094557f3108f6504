import ClusterControl
import ClusterCore
import Raft

extension NodeIdentity {
    /// Whether the file has the form of cluster version 1: no key `format`, and `sawThree` in place of `hadThreeMembers`.
    /// Programs of that version require `sawThree`, so they exit before they touch the log of a later one.
    var hasFirstForm: Bool { version == .first }

    /// Fills in what a file without `hasLog` lacks. Release 0.1 had no cluster log, so its node has cast no vote and keeps
    /// its id. Release 0.2 remembered its members only by address.
    mutating func migrate(log: LogFile.Contents) {
        if case .missing = log {
            hasLog = false
            return
        }
        hasLog = true
        let hasEntries = log.journal.map { $0.stored.snapshot.index > 0 || !$0.stored.segment.entries.isEmpty } ?? false
        guard hasEntries || !peers.isEmpty else { return }
        memory.members = rememberedEndpoints.map { RememberedMember(id: nil, name: nil, endpoint: $0) }
    }
}
