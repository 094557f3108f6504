import HengeCommands
import Provisioning
import Settings

/// Turns a running node's `AccessFiles` to the newest files, after `henge setup` or a member has brought some.
struct BundleFileWatch: Sendable {
    private let settingsPath: String?
    /// The record of `henge setup`, which does not reload the node with `--no-start`.
    private var record: WatchedFiles
    /// Why a member's file is not in use, by its name.
    private var refusals: [String: (revision: Int, text: String)] = [:]
    private var ignoredEdits: [String] = []

    init(_ installed: InstalledFiles?, settingsPath: String?) {
        (self.settingsPath, record) = (settingsPath, WatchedFiles([installed?.recordPath]))
    }

    var warnings: [String] { refusals.values.map(\.text).sorted() + ignoredEdits }

    /// Returns the paths that were adopted.
    mutating func poll(_ access: inout AccessFiles, _ settings: NodeSettings) -> [String] {
        var read: [String] = []
        let current = { [settingsPath] () throws(CommandError) in try Self.current(settings, settingsPath) }
        if let files = record.poll(current), let paths = try? access.use(files, settings) {
            read = paths
            files.removeOtherCopies()
        }
        let revisions = access.installed?.revisions ?? [:]
        refusals = refusals.filter { $0.value.revision > revisions[$0.key] ?? 0 }
        ignoredEdits = access.installed?.warnings ?? []
        return read
    }

    /// Adopts each file by itself, so that a fault in one delays no revocation in another.
    ///
    /// - Returns: the paths that were adopted, and whether every file could be stored and used.
    mutating func take(
        _ offers: [String: InstalledFiles.Offer],
        _ access: inout AccessFiles,
        _ settings: NodeSettings
    ) -> (read: [String], isComplete: Bool) {
        var (read, isComplete) = ([String](), true)
        for (name, offer) in offers.sorted(by: { $0.key < $1.key }) {
            do {
                let warning = try Self.current(settings, settingsPath).store(offer, as: name)
                refusals[name] = warning.map { (offer.revision, $0) }
                read += try access.use(Self.current(settings, settingsPath), settings)
            } catch {
                refusals[name] = (offer.revision, "cannot take the cluster's newer '\(name)': \(error)")
                isComplete = false
            }
            // The next start must not find a copy that it would refuse.
            access.installed?.removeOtherCopies()
        }
        return (read, isComplete)
    }

    private static func current(
        _ settings: NodeSettings,
        _ settingsPath: String?
    ) throws(CommandError) -> InstalledFiles {
        if let files = InstalledFiles(settings, settingsPath: settingsPath) { return files }
        throw CommandError(.usage, "the record of 'henge setup' is missing or damaged: run that command again")
    }
}
