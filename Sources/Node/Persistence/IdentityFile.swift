import ClusterCore
import FoundationEssentials
import HengeCommands
import Reactor
import Synchronization

/// `node.json` in a node's data directory.
///
/// A change never waits for the disk, so the control thread may make it. Any queue may save: saves run one at a time,
/// and each writes the newest value.
final class IdentityFile: Sendable {
    private static let name = "node.json"

    private let path: String
    private let newest: Mutex<NodeIdentity>
    /// What is known to be on disk. Locked for the whole of a save.
    private let saved: Mutex<NodeIdentity?>

    /// The stored identity; nil if there is no file.
    static func read(in directory: String) throws(CommandError) -> NodeIdentity? {
        let path = directory + "/" + name
        guard let bytes = try DataDirectory.contents(of: path) else { return nil }
        do {
            return try JSONDecoder().decode(NodeIdentity.self, from: Data(bytes))
        } catch let error as NodeIdentity.NewerFormat {
            throw DataDirectory.refusal(
                of: path,
                found: "cluster version \(error.found)",
                supported: "version \(ClusterVersion.newest)"
            )
        } catch {
            throw CommandError(
                .usage,
                "cannot read the node's identity in \(path); restore it, or remove it to start as a new node"
            )
        }
    }

    /// Writes nothing yet.
    ///
    /// - Parameter synced: what is known to be on disk.
    init(_ identity: NodeIdentity, in directory: String, synced: NodeIdentity? = nil) {
        saved = Mutex(synced)
        path = directory + "/" + Self.name
        newest = Mutex(identity)
    }

    var value: NodeIdentity { newest.withLock { $0 } }

    /// Changes the value in memory, and returns whether it differs from before.
    @discardableResult
    func change(_ body: (inout NodeIdentity) -> Void) -> Bool {
        newest.withLock { identity in
            let before = identity
            body(&identity)
            return identity != before
        }
    }

    /// Returns when all changes so far are on disk.
    func save() throws(SystemError) {
        try saved.withLock { saved throws(SystemError) in
            let identity = value
            guard identity != saved else { return }
            let encoder = JSONEncoder()
            encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
            guard let data = try? encoder.encode(identity) else { preconditionFailure("cannot encode \(identity)") }
            // After a failure the disk may hold either value.
            saved = nil
            try WholeFile.replace(path, with: Array(data), mode: 0o644)
            saved = identity
        }
    }
}
