import ClusterLog
import Glibc
import HengeCommands
import Raft
import Reactor
import Synchronization

/// The cluster log in a node's data directory (`LogJournal`).
final class LogFile: Sendable {
    /// What a start finds.
    enum Contents {
        case missing
        /// The node may have voted by it, so it must not vote again under the same id.
        case damaged
        case readable(LogJournal)

        var journal: LogJournal? {
            if case .readable(let journal) = self { journal } else { nil }
        }
    }

    private struct State {
        var journal: LogJournal
        var descriptor: Int32
        /// The file's content is unknown, so only a new file ends the failure. `journal` has all writes.
        var hasFailed = false
        /// Not even a replacement is written.
        var isDisabled = false
    }

    private static let name = "cluster.log"
    static let damagedName = name + ".damaged"

    private let directory: String
    private let state: Mutex<State>

    /// Reads the directory's log and changes nothing. Throws if it cannot be read or has a newer format.
    ///
    /// - Parameter wasRead: see `ClusterLog.checkFormat`.
    static func read(in directory: String, wasRead: Bool = false) throws(CommandError) -> Contents {
        let path = directory + "/" + name
        guard let bytes = try DataDirectory.contents(of: path) else { return .missing }
        let decoded = bytes.withUnsafeBytes { bytes in
            Result { () throws(LogJournal.Unreadable) in try LogJournal(decoding: bytes) }
        }
        let supported = "version \(LogJournal.version)"
        switch decoded {
        case .failure(.damaged): return .damaged
        case .failure(.newerVersion(let found)):
            throw DataDirectory.refusal(of: path, found: "log version \(found)", supported: supported)
        case .failure(.unknownRecord(let offset)):
            throw DataDirectory.refusal(
                of: path,
                found: "a record of a newer log version at byte \(offset)",
                supported: supported
            )
        case .success(let journal):
            switch StoredFormat.check(journal.stored, wasRead: wasRead) {
            case .readable: return .readable(journal)
            case .damaged: return .damaged
            case .newer(let found, let newest):
                throw DataDirectory.refusal(
                    of: path,
                    found: "snapshot version \(found)",
                    supported: "version \(newest)"
                )
            }
        }
    }

    /// Throws if there is a log that this process may not write to.
    static func requireWritable(in directory: String) throws(SystemError) {
        let path = directory + "/" + name
        guard access(path, W_OK) == 0 || errno == ENOENT else { throw .last(.other("write \(path)")) }
    }

    /// 0 if there is no log.
    static func byteCount(in directory: String) -> Int {
        var status = stat()
        return stat(directory + "/" + name, &status) == 0 ? status.st_size : 0
    }

    /// Keeps a damaged log for diagnosis, in place of an earlier one.
    static func setAside(in directory: String) throws(SystemError) {
        let path = directory + "/" + name
        guard rename(path, directory + "/" + damagedName) == 0 else {
            throw .last(.other("rename \(path) to \(damagedName)"))
        }
    }

    /// Opens the log that `read` returned, and cuts off a torn last record.
    ///
    /// - Parameter isSynced: false if a process may have died between a write and its sync. The node would otherwise count
    ///   entries as stored that a power loss can still take.
    init(continuing journal: LogJournal, in directory: String, isSynced: Bool) throws(SystemError) {
        let path = directory + "/" + Self.name
        let descriptor = open(path, O_WRONLY | O_CLOEXEC)
        guard descriptor >= 0, ftruncate(descriptor, off_t(journal.length)) == 0, isSynced || fsync(descriptor) == 0
        else {
            throw .last(.other("write \(path)"))
        }
        self.directory = directory
        state = Mutex(State(journal: journal, descriptor: descriptor))
    }

    /// Begins an empty log in the place of any that is there.
    convenience init(creatingIn directory: String) throws(SystemError) {
        let journal = LogJournal(StoredLog())
        try WholeFile.replace(directory + "/" + Self.name, with: journal.whole(), mode: 0o600)
        try self.init(continuing: journal, in: directory, isSynced: true)
    }

    /// Fails every write and replacement until `rewrite`.
    func disable() {
        state.withLock { $0.isDisabled = true }
    }

    var stored: StoredLog { state.withLock { $0.journal.stored } }

    /// Whether the last write or replacement did not reach the disk.
    var hasFailed: Bool { state.withLock { $0.hasFailed || $0.isDisabled } }

    /// Whether the write is on disk. Waits for it.
    ///
    /// - Parameter report: gets the error that makes the log fail.
    func write(_ write: LogWrite, report: (SystemError) -> Void) -> Bool {
        state.withLock { state in
            let start = state.journal.length
            let step = state.journal.take(write)
            if state.hasFailed || state.isDisabled { return false }
            do throws(SystemError) {
                switch step {
                case .append(let bytes): try append(bytes, at: start, to: state.descriptor)
                case .replace(let bytes): try replace(with: bytes, &state)
                }
            } catch {
                state.hasFailed = true
                report(error)
            }
            return !state.hasFailed
        }
    }

    /// Whether the log on disk is this one now.
    func replace(by stored: StoredLog, report: (SystemError) -> Void) -> Bool {
        state.withLock { state in
            state.journal = LogJournal(stored)
            if state.isDisabled { return false }
            do throws(SystemError) {
                try replace(with: state.journal.whole(), &state)
                state.hasFailed = false
            } catch {
                state.hasFailed = true
                report(error)
            }
            return !state.hasFailed
        }
    }

    /// Ends a failure: writes the log, with what has failed, to a new file. A repeated sync of the old one would prove nothing.
    func rewrite() throws(SystemError) {
        try state.withLock { state throws(SystemError) in
            state.journal = LogJournal(state.journal.stored)
            try replace(with: state.journal.whole(), &state)
            (state.hasFailed, state.isDisabled) = (false, false)
        }
    }

    private var path: String { directory + "/" + Self.name }

    private func append(_ bytes: [UInt8], at start: Int, to descriptor: Int32) throws(SystemError) {
        guard lseek(descriptor, off_t(start), SEEK_SET) >= 0, WholeFile.write(bytes, to: descriptor),
            fdatasync(descriptor) == 0
        else { throw .last(.other("write \(path)")) }
    }

    private func replace(with bytes: [UInt8], _ state: inout State) throws(SystemError) {
        try WholeFile.replace(path, with: bytes, mode: 0o600)
        if state.descriptor >= 0 { close(state.descriptor) }
        state.descriptor = open(path, O_WRONLY | O_CLOEXEC)
        guard state.descriptor >= 0 else { throw .last(.other("write \(path)")) }
    }
}
