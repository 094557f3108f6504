import HengeCommands
import Reactor
import Sealing

/// The cluster keys in a node's data directory; readable by its user only.
enum KeyRingFile {
    private static let name = "keyring"

    static func save(_ encoded: [UInt8], in directory: String) throws(SystemError) {
        try WholeFile.replace(directory + "/" + name, with: encoded, mode: 0o600)
    }

    /// The keys of an earlier start; nil where there are none.
    static func load(from directory: String) throws(CommandError) -> KeyRing? {
        let path = directory + "/" + name
        do {
            guard let bytes = try WholeFile.read(path) else { return nil }
            return try bytes.withUnsafeBytes { try KeyRing(encoded: $0) }
        } catch {
            throw CommandError(
                .usage,
                "cannot read the keyring in \(path); restore it, or remove it to start with --cluster-key-file"
            )
        }
    }
}
