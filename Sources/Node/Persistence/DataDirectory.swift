import ClusterControl
import ClusterCore
import Encryption
import HengeCommands
import Logging
import Reactor

/// A node's data directory, locked and ready for use.
///
/// An id must never run with a log other than its own, or it could vote twice. A node therefore becomes a new node by one
/// atomic write of `node.json`, with a new id and `hasLog` false. The old files are discarded afterwards, and a start
/// after a crash completes that.
struct DataDirectory {
    /// How often a node restarts itself with a new id without serving in between.
    static let restartsMax = 3

    let identity: IdentityFile
    let log: LogFile
    /// The descriptor that holds the lock.
    let lock: Int32

    /// Makes a start's first changes on disk: stores the node's next generation and its keys. Every error has exit code 2.
    ///
    /// - Parameter lock: what `DirectoryLock.takeExisting` returned before the contents were read.
    init(_ contents: DirectoryContents, lock: Int32?, keyRing: KeyRing?, logger: Logger) throws(CommandError) {
        let (path, stored, next) = (contents.path, contents.stored, contents.identity)
        self.lock = if let lock { lock } else { try Self.create(contents, logger: logger) }
        identity = IdentityFile(next, in: path, synced: contents.isGenerationStored ? stored : nil)
        do throws(SystemError) {
            if next.hasLog == true, let journal = contents.log.journal {
                log = try LogFile(continuing: journal, in: path, isSynced: contents.isLogSynced)
            } else {
                // The stored identity must not claim the empty log if the process crashes before the last save.
                if let stored, stored.hasLog != false { try identity.save() }
                if case .damaged = contents.log { try LogFile.setAside(in: path) }
                if next.hasCopiedKeyRing { try KeyRingFile.remove(in: path) }
                log = try LogFile(creatingIn: path)
                identity.change { ($0.hasLog, $0.hasCopiedKeyRing) = (true, false) }
            }
            if keyRing != contents.keyRing {
                if let keyRing {
                    try KeyRingFile.save(keyRing.encoded, in: path)
                } else {
                    try KeyRingFile.remove(in: path)
                }
            }
            // Last, because the new generation voids a saved store for every later start.
            try identity.save()
        } catch {
            throw CommandError(.usage, "\(error)")
        }
        guard contents.isLogLost else { return }
        var metadata: Logger.Metadata = ["data-dir": "\(path)", "id": "\(next.id)"]
        if case .damaged = contents.log { metadata["kept-as"] = "\(LogFile.damagedName)" }
        logger.warning("the cluster log is missing or damaged; starting as a new node", metadata: metadata)
    }

    /// Creates the directory and its lock, and makes sure that no other process has used it since it was read.
    private static func create(_ contents: DirectoryContents, logger: Logger) throws(CommandError) -> Int32 {
        do throws(SystemError) {
            try WholeFile.makeDirectory(contents.path, mode: 0o700)
        } catch {
            throw CommandError(.usage, "\(error); choose another with --data-dir")
        }
        let lock = try DirectoryLock.take(in: contents.path, logger: logger)
        guard try IdentityFile.read(in: contents.path) == contents.stored else {
            throw DirectoryLock.inUse(contents.path)
        }
        return lock
    }

    /// Makes the next start that of a new node. Nothing else may write to the directory any more.
    ///
    /// - Parameter hasKeyFile: whether the node can get a cluster key without its keyring.
    /// - Returns: false if the node has already restarted itself `restartsMax` times in a row.
    func reset(_ reason: NewIdentity, hasKeyFile: Bool) throws(SystemError) -> Bool {
        let restarts = identity.value.restarts
        let mayRestart = restarts < Self.restartsMax
        identity.change { identity in
            switch reason {
            case .clone:
                identity = NodeIdentity()
                identity.hasCopiedKeyRing = hasKeyFile
            case .superseded: identity.renew()
            }
            identity.restarts = mayRestart ? restarts + 1 : 0
        }
        try identity.save()
        return mayRestart
    }

    /// The bytes of a file; nil if it does not exist. A file that cannot be read may be intact, so it is not damage.
    static func contents(of path: String) throws(CommandError) -> [UInt8]? {
        do throws(SystemError) {
            return try WholeFile.read(path)
        } catch {
            throw CommandError(.usage, "\(error); no file was changed: check the file, its permissions and the disk")
        }
    }

    /// The error for a file that a newer program wrote.
    static func refusal(of path: String, found: String, supported: String) -> CommandError {
        CommandError(
            .usage,
            """
            cannot read \(path): it has \(found), and this program supports \(supported) at most; no file was changed: \
            upgrade henge, or restore the file if it is damaged
            """
        )
    }
}
