import Encryption
import Glibc
import HengeCommands
import Reactor

/// The cluster keys in a node's data directory; readable by its user only.
enum KeyRingFile {
    private static let name = "keyring"

    static func save(_ encoded: [UInt8], in directory: String) throws(SystemError) {
        try WholeFile.replace(directory + "/" + name, with: encoded, mode: 0o600)
    }

    /// The next sync of the directory makes the removal durable.
    static func remove(in directory: String) throws(SystemError) {
        let path = directory + "/" + name
        guard unlink(path) == 0 || errno == ENOENT else { throw .last(.other("remove \(path)")) }
    }

    /// The keys of an earlier start; nil where there are none.
    static func load(from directory: String) throws(CommandError) -> KeyRing? {
        let path = directory + "/" + name
        guard let bytes = try DataDirectory.contents(of: path) else { return nil }
        if let found = bytes.first, found > KeyRing.version {
            throw DataDirectory.refusal(
                of: "the keyring in \(path)",
                found: "keyring version \(found)",
                supported: "version \(KeyRing.version)"
            )
        }
        do {
            return try bytes.withUnsafeBytes { try KeyRing(encoded: $0) }
        } catch {
            throw CommandError(
                .usage,
                "cannot read the keyring in \(path); restore it, or remove it to start with --cluster-key-file"
            )
        }
    }
}
