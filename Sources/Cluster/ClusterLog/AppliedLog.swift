import ClusterCore
import Raft
import SliceTable

/// The result of the committed entries that this node has applied: the table and the voters.
///
/// Entries arrive through both Raft and the feed, so only the next one counts. An entry or a snapshot that this program
/// cannot read halts the log until the process restarts, because skipping it would make the tables diverge.
struct AppliedLog: Sendable {
    private let inPlace = InPlace()
    private let configuration: ClusterLogConfiguration
    private(set) var table: SliceTable
    /// The index and the term of the last applied entry. The index is 0 if this node has no log yet.
    private(set) var index: UInt64
    private(set) var term: UInt64
    /// The newest voter lists among the applied entries.
    private(set) var voters: VoterLists
    /// The reason for the halt; nil while the log runs.
    private(set) var unreadable: String?
    /// The bytes of the commands since the last compaction.
    private var commandBytes = 0
    /// The changes that `takeNews` has not returned yet.
    private var news = TableNews()
    /// The last `configure` entry that was stored.
    private var pendingProfile: (profile: ClusterProfile, index: UInt64)?

    /// Starts from the snapshot on disk. The entries after it wait until they are known to be committed.
    ///
    /// - Throws: if the snapshot cannot be read.
    init(_ stored: StoredLog, _ configuration: ClusterLogConfiguration) throws(MalformedBytes) {
        table = try Self.table(of: stored.snapshot, configuration)
        self.configuration = configuration
        index = stored.snapshot.index
        term = stored.snapshot.term
        voters = stored.snapshot.voters
        noteProfiles(in: stored.segment)
    }

    // MARK: Encoding

    static func state(of table: SliceTable) -> [UInt8] {
        var buffer = ByteBuffer()
        table.encode(into: &buffer)
        return buffer.array()
    }

    static func table(
        of snapshot: LogSnapshot,
        _ configuration: ClusterLogConfiguration
    ) throws(MalformedBytes) -> SliceTable {
        var table =
            snapshot.index == 0
            ? SliceTable(sliceCount: configuration.sliceCount)
            : try snapshot.state.withUnsafeBytes { bytes in
                Result { () throws(MalformedBytes) in try SliceTable(decoding: bytes) }
            }.get()
        guard table.sliceCount == configuration.sliceCount,
            table.version <= configuration.newestVersion
        else { throw MalformedBytes() }
        table.rules = configuration.rules
        return table
    }

    /// The entries of a command; nil if this program cannot read them.
    func entries(of command: [UInt8]) -> [TableEntry]? {
        guard let entries = command.withUnsafeBytes({ try? TableEntry.entries(decoding: $0) }) else { return nil }
        for case .configure(let profile) in entries where profile.version > configuration.newestVersion { return nil }
        return entries
    }

    // MARK: Queries

    /// The index, and a digest of the table and the voters.
    var point: LogStamp.Point {
        LogStamp.Point(index: index, digest: voters.all.reduce(table.digest) { KeyHash.mix($0 ^ $1.low) })
    }

    /// Encodes the whole table.
    func snapshot() -> LogSnapshot {
        LogSnapshot(index: index, term: term, voters: voters, state: Self.state(of: table))
    }

    /// The newest profile in the log, committed or not; nil at cluster version 1.
    ///
    /// A restarted node has applied only its snapshot, and must not fall back to what that says.
    var newestProfile: ClusterProfile? {
        guard let pending = pendingProfile, pending.index > index,
            pending.profile.version >= table.version
        else { return table.profile }
        return pending.profile
    }

    /// The stored log of a new branch that follows the applied entries, with that table and a single voter.
    func beginningBranch(with table: SliceTable, voter: NodeID, term: UInt64) -> StoredLog {
        var table = table
        if let newestProfile { table.adopt(newestProfile) }
        let state = Self.state(of: table)
        return StoredLog(LogSnapshot(index: index + 1, term: term, voters: VoterLists([voter]), state: state))
    }

    // MARK: Events

    /// Applies a committed entry if it is the next one.
    ///
    /// - Parameter own: this node's generation. All slices count as changed when it begins or ends.
    /// - Returns: the table entries that it contained; nil if it was not applied.
    mutating func apply(_ entry: LogEntry, at index: UInt64, own: NodeGeneration) -> [TableEntry]? {
        guard index == self.index + 1, unreadable == nil else { return nil }
        var applied: [TableEntry] = []
        switch entry.content {
        case .leaderStart: break
        case .voters(let lists): voters = lists
        case .command(let command):
            guard let entries = entries(of: command) else {
                halt(cannotRead: "entry \(index)")
                return nil
            }
            commandBytes += command.count
            for entry in entries { change(by: entry, at: index, own: own) }
            applied = entries
        }
        (self.index, term) = (index, entry.term)
        return applied
    }

    private mutating func change(by entry: TableEntry, at index: UInt64, own: NodeGeneration) {
        let slot = table.slot(of: own)
        if table.apply(entry, at: index, changed: &news.slices) { news.concernsGenerations = true }
        if table.slot(of: own) != slot { news.concernsAll = true }
        switch entry {
        case .quarantine, .outage: news.concernsGenerations = true
        default: break
        }
    }

    /// Replaces the table with a newer snapshot, and returns whether it did.
    mutating func restore(_ snapshot: LogSnapshot) -> Bool {
        guard snapshot.index > index else { return false }
        guard let table = try? Self.table(of: snapshot, configuration) else {
            halt(cannotRead: "the snapshot at entry \(snapshot.index)")
            return false
        }
        self.table = table
        (index, term) = (snapshot.index, snapshot.term)
        voters = snapshot.voters
        news.concernsAll = true
        return true
    }

    /// Notes the profiles in entries that are about to be stored, or were found on disk.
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

    /// Returns the changes since the previous call; nil if there are none.
    mutating func takeNews() -> TableNews? {
        guard news != TableNews() else { return nil }
        defer { news = TableNews() }
        return news
    }

    /// Makes a compaction due.
    mutating func compactSoon() { commandBytes = max(commandBytes, configuration.snapshotBytes) }

    /// Returns the snapshot that is to replace the applied entries, if a compaction is due.
    ///
    /// - Parameter commitIndex: Raft's. Raft cannot compact entries that came only through the feed.
    mutating func takeCompaction(commitIndex: UInt64) -> LogSnapshot? {
        guard commandBytes >= configuration.snapshotBytes, index <= commitIndex else { return nil }
        commandBytes = 0
        return snapshot()
    }

    private mutating func halt(cannotRead what: String) {
        guard unreadable == nil else { return }
        unreadable =
            "cannot read \(what) of the cluster log; this program supports cluster version "
            + "\(configuration.newestVersion) at most"
    }
}
