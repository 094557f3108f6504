import ClusterCore
import FoundationEssentials
import Glibc
import HengeCommands
import Reactor

/// What a node keeps in its data directory: who it is, how often it has started, and whom it knew.
///
/// The generation is raised and on disk before the first packet leaves, so that whatever an earlier start has said is
/// outranked. The file is replaced as a whole: written beside, synced, renamed.
struct NodeIdentity: Codable {
    var id: NodeID
    var generation: UInt64
    /// The cluster has had three members (partition policy `auto`).
    var sawThree: Bool
    /// Cluster endpoints of the members known last.
    var peers: [String]

    /// Whether the directory had none before.
    private(set) var isNew = false

    private static let fileName = "node.json"

    private enum CodingKeys: CodingKey {
        case id
        case generation
        case sawThree
        case peers
    }

    /// Reads the directory's identity, or makes one, with the next generation, and syncs it. Throws a line for a person
    /// where the directory cannot be used or another process uses it.
    static func begin(in directory: String) throws(CommandError) -> NodeIdentity {
        do throws(SystemError) {
            try WholeFile.makeDirectory(directory, mode: 0o700)
        } catch {
            throw CommandError(.usage, "\(error); choose another with --data-dir")
        }
        try lock(directory)
        let path = directory + "/" + fileName
        var identity: NodeIdentity
        do {
            if let bytes = try WholeFile.read(path) {
                identity = try JSONDecoder().decode(NodeIdentity.self, from: Data(bytes))
            } else {
                var random = SystemRandomNumberGenerator()
                identity = NodeIdentity(id: NodeID(using: &random), generation: 0, sawThree: false, peers: [])
                identity.isNew = true
            }
        } catch {
            throw CommandError(
                .usage,
                "cannot read the node's identity in \(path); restore it, or remove it to start as a new node"
            )
        }
        identity.raiseGeneration()
        do throws(SystemError) {
            try identity.save(in: directory)
        } catch {
            throw CommandError(.usage, "\(error)")
        }
        return identity
    }

    /// Draws the generation of the next life.
    mutating func raiseGeneration() {
        let milliseconds = UInt64(max(0, Date().timeIntervalSince1970 * 1000))
        generation = max(generation + 1, milliseconds)
    }

    /// Begins as a new node: what this one promised as a voter is not known any more.
    mutating func renew(in directory: String) throws(CommandError) {
        var random = SystemRandomNumberGenerator()
        id = NodeID(using: &random)
        do throws(SystemError) {
            try save(in: directory)
        } catch {
            throw CommandError(.usage, "\(error)")
        }
    }

    /// Writes the identity and syncs file and directory.
    func save(in directory: String) throws(SystemError) {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
        guard let data = try? encoder.encode(self) else { preconditionFailure("an identity has no form in JSON") }
        try WholeFile.replace(directory + "/" + Self.fileName, with: Array(data), mode: 0o644)
    }

    /// Held until the process ends: two processes with one identity would be two nodes with one name.
    private static func lock(_ directory: String) throws(CommandError) {
        let path = directory + "/lock"
        let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else {
            throw CommandError(.usage, "cannot write \(path): \(String(cString: strerror(errno)))")
        }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            close(descriptor)
            throw CommandError(
                .usage,
                """
                the data directory \(directory) is in use by another henge process; give each node its own with \
                --data-dir
                """
            )
        }
    }
}
