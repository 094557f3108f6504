import Encryption
import HengeCommands

/// The cluster key file of a running node. Only a start uses it, so its key is compared and never adopted.
struct KeyFileWatch: Sendable {
    private let path: String?
    private var files: WatchedFiles
    /// The key at the last valid reading; nil if there was none.
    private var key: ClusterKeyID?

    init(_ path: String?) {
        self.path = path
        files = WatchedFiles([path])
        guard files.isWatching else { return }
        // The next reading reports the reason.
        do { key = try Self.read(path) } catch { files.forgetContent() }
    }

    var isUnusable: Bool { files.problem != nil }

    mutating func poll() {
        if let newer = files.poll({ [path] () throws(CommandError) in try Self.read(path) }) { key = newer }
    }

    /// - Parameter keyRing: the keys that the node has now.
    func warnings(keyRing: [ClusterKeyID]) -> [String] {
        if let problem = files.problem { return ["\(problem); the node needs its cluster key file at the next start"] }
        guard let path, let key, !keyRing.isEmpty, !keyRing.contains(key) else { return [] }
        return [
            """
            the key file \(path) is outdated: the cluster no longer has key \(key), so the node could not rejoin without \
            its data directory; replace the file's content with the output of 'henge keyring export'
            """
        ]
    }

    private static func read(_ path: String?) throws(CommandError) -> ClusterKeyID? {
        try path.map(ClusterSecurity.key(in:))?.id
    }
}
