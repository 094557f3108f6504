import ClusterControl
import ClusterCore
import Glibc
import HengeCommands
import Logging
import Raft
import Reactor
import Sealing

/// A node's data directory, locked and ready for use.
///
/// Opening reads and checks every file before it writes any, so a directory that is refused stays as it was.
///
/// An id must never run with a log other than its own, or it could vote twice. A node therefore becomes a new node by one
/// atomic write of `node.json`, with a new id and `hasLog` false. The old files are discarded afterwards, and a start
/// after a crash completes that.
struct DataDirectory {
    /// How often a node restarts itself with a new id without serving in between.
    static let restartsMax = 3
    private static let lockPollMicroseconds: UInt32 = 10_000

    let identity: IdentityFile
    let log: LogFile
    /// The stored cluster keys; nil if there are none.
    let keyRing: KeyRing?
    /// The descriptor that holds the lock.
    let lock: Int32
    /// The node and its generation before this start; nil if it starts with a new id.
    let lastLife: Life?

    /// Locks the directory and stores the node's next generation. Every error has exit code 2.
    ///
    /// - Parameter waitMilliseconds: how long to wait for another process to release the directory.
    init(
        opening path: String,
        after manifest: RestartManifest?,
        waitMilliseconds: UInt64,
        logger: Logger
    ) throws(CommandError) {
        do throws(SystemError) {
            try WholeFile.makeDirectory(path, mode: 0o700)
        } catch {
            throw CommandError(.usage, "\(error); choose another with --data-dir")
        }
        lock = try Self.lock(path, inherited: manifest?.lock, waitMilliseconds: waitMilliseconds, logger: logger)
        let stored = try IdentityFile.read(in: path)
        let contents = try LogFile.read(in: path, wasRead: manifest?.flags != nil)
        keyRing = stored?.hasCopiedKeyRing == true ? nil : try KeyRingFile.load(from: path)

        var next = stored ?? NodeIdentity()
        if next.hasLog == nil { Self.migrate(&next, log: contents) }
        let isLogLost = next.hasLog == true && contents.journal == nil
        if isLogLost { next.renew() }
        lastLife = stored?.id == next.id ? stored?.life : nil
        let isReserved = manifest?.isGenerationUnused == true && manifest?.life == next.life
        if !isReserved { next.raiseGeneration() }
        identity = IdentityFile(next, in: path, synced: isReserved ? stored : nil)
        do throws(SystemError) {
            if next.hasLog == true, let journal = contents.journal {
                log = try LogFile(continuing: journal, in: path, isSynced: manifest != nil)
            } else {
                // The stored identity must not claim the empty log if the process crashes before the last save.
                if let stored, stored.hasLog != false { try identity.save() }
                if case .damaged = contents { try LogFile.setAside(in: path) }
                if next.hasCopiedKeyRing { try KeyRingFile.remove(in: path) }
                log = try LogFile(creatingIn: path)
                identity.change { ($0.hasLog, $0.hasCopiedKeyRing) = (true, false) }
            }
            try identity.save()
        } catch {
            throw CommandError(.usage, "\(error)")
        }
        guard isLogLost else { return }
        var metadata: Logger.Metadata = ["data-dir": "\(path)", "id": "\(next.id)"]
        if case .damaged = contents { metadata["kept-as"] = "\(LogFile.damagedName)" }
        logger.warning("the cluster log is missing or damaged; starting as a new node", metadata: metadata)
    }

    /// Fills in what earlier releases did not store. The first release had no cluster log, so its node has cast no vote
    /// and keeps its id. The second remembered its members only by address.
    private static func migrate(_ identity: inout NodeIdentity, log: LogFile.Contents) {
        if case .missing = log {
            identity.hasLog = false
            return
        }
        identity.hasLog = true
        let hasEntries = log.journal.map { $0.stored.snapshot.index > 0 || !$0.stored.segment.entries.isEmpty } ?? false
        guard hasEntries || !identity.peers.isEmpty else { return }
        identity.memory.members = identity.rememberedEndpoints.map {
            RememberedMember(id: nil, name: nil, endpoint: $0)
        }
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

    /// Held until the process ends: two processes with one directory would be two nodes with one id.
    ///
    /// - Parameter inherited: the lock of the previous process, which may be that of another directory.
    private static func lock(
        _ directory: String,
        inherited: Int32?,
        waitMilliseconds: UInt64,
        logger: Logger
    ) throws(CommandError) -> Int32 {
        let path = directory + "/lock"
        if let inherited {
            var (held, present) = (stat(), stat())
            let isKnown = fstat(inherited, &held) == 0 && stat(path, &present) == 0
            if isKnown, held.st_dev == present.st_dev, held.st_ino == present.st_ino { return inherited }
            close(inherited)
        }
        let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else {
            throw CommandError(.usage, "cannot write \(path): \(String(cString: strerror(errno)))")
        }
        func tryLock() -> Bool { flock(descriptor, LOCK_EX | LOCK_NB) == 0 }
        if waitMilliseconds > 0, !tryLock() {
            logger.notice(
                "the data directory is in use; waiting for the previous process to exit",
                metadata: ["data-dir": "\(directory)", "timeout-milliseconds": "\(waitMilliseconds)"]
            )
            let deadline = SystemClock.monotonic().advanced(byMilliseconds: waitMilliseconds)
            while !tryLock(), SystemClock.monotonic() < deadline { usleep(lockPollMicroseconds) }
        }
        guard tryLock() else {
            close(descriptor)
            throw CommandError(
                .usage,
                """
                the data directory \(directory) is in use by another henge process; give each node its own with \
                --data-dir
                """
            )
        }
        return descriptor
    }
}
