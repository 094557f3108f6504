import FoundationEssentials
import Glibc
import HengeCommands
import Reactor

/// File operations for secrets. Their errors name the path.
enum Files {
    /// The mode, group and owner of a file.
    struct Access {
        /// For the user who runs the command only.
        static let `private` = Access(mode: 0o600)

        var mode: mode_t
        var group: gid_t?
        /// Nil for this process's user, who also keeps the file if the file system refuses the change.
        var owner: uid_t?
    }

    /// The user who has run this command with sudo; nil without sudo.
    static var sudoUser: uid_t? {
        guard geteuid() == 0, let text = getenv("SUDO_UID") else { return nil }
        return uid_t(String(cString: text))
    }

    /// Whether a file or directory belongs to that user.
    static func belongs(_ path: String, to user: uid_t) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_uid == user
    }

    /// The longest file that is read, in bytes.
    static let bytesMax = 16 << 20

    /// Whether anything has that name, including a dangling link.
    static func exists(_ path: String) -> Bool {
        var status = stat()
        return lstat(path, &status) == 0
    }

    /// The content of a file; nil if there is none.
    static func bytes(_ path: String, mayBePipe: Bool = false) throws -> [UInt8]? {
        var status = stat()
        guard mayBePipe || stat(path, &status) != 0 || status.st_mode & S_IFMT == S_IFREG else {
            throw CommandError(.usage, "\(path) is not a regular file")
        }
        let bytes = try reporting(.usage) { try WholeFile.read(path, bytesMax: bytesMax) }
        guard bytes?.count ?? 0 <= bytesMax else {
            throw CommandError(.usage, "\(path) is larger than \(bytesMax) bytes")
        }
        return bytes
    }

    /// Replaces a file atomically. No other user can open it before it has its final group and mode.
    static func write(_ bytes: [UInt8], to path: String, _ access: Access = .private) throws {
        let start = path.lastIndex(of: "/").map(path.index(after:)) ?? path.startIndex
        let (directory, temporary) = (path[..<start] + ".", "\(path[..<start]).\(path[start...]).tmp")
        let operation = SystemError.Operation.other("write \(path)")
        try reporting(.failed) {
            unlink(temporary)
            let descriptor = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
            guard descriptor >= 0 else { throw SystemError.last(operation) }
            defer { close(descriptor) }
            if let owner = access.owner { _ = fchown(descriptor, owner, .max) }
            guard fchown(descriptor, .max, access.group ?? .max) == 0, fchmod(descriptor, access.mode) == 0,
                WholeFile.write(bytes, to: descriptor), fsync(descriptor) == 0, rename(temporary, path) == 0
            else {
                let error = SystemError.last(operation)
                unlink(temporary)
                throw error
            }
            try WholeFile.sync(String(directory), operation)
        }
    }

    /// Whether a file has that access and belongs to this user. The target of a link is left to whoever made the link.
    static func has(_ access: Access, _ path: String) -> Bool {
        var status = stat()
        guard lstat(path, &status) == 0 else { return false }
        if status.st_mode & S_IFMT == S_IFLNK { return true }
        return status.st_mode & 0o7777 == access.mode && status.st_uid == geteuid()
            && status.st_gid == access.group ?? status.st_gid
    }

    static func makeDirectory(_ path: String, mode: mode_t = 0o700) throws {
        try reporting(.usage) { try WholeFile.makeDirectory(path, mode: mode) }
    }

    /// Removes a file or a directory, if it exists.
    static func remove(_ path: String) throws {
        guard exists(path) else { return }
        do {
            try FileManager.default.removeItem(atPath: path)
        } catch {
            throw CommandError(.failed, "cannot remove \(path): check its owner and permissions")
        }
    }

    /// Runs `body` under the lock on a directory that commands such as `henge user` take too.
    static func locking<Result>(_ directory: String, _ body: () throws -> Result) rethrows -> Result {
        let descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        defer { if descriptor >= 0 { close(descriptor) } }
        // If the directory is unusable, the first read or write says why. Some network file systems cannot lock it.
        while descriptor >= 0, flock(descriptor, LOCK_EX) != 0, errno == EINTR {}
        return try body()
    }

    /// The same path for every spelling of a directory, which need not exist yet.
    static func absolute(_ path: String) -> String {
        if let resolved = realpath(path, nil) {
            defer { free(resolved) }
            return String(cString: resolved)
        }
        let parts = path.split(separator: "/")
        guard let last = parts.last, !parts.allSatisfy({ $0 == "." }) else { return path }
        let parent = absolute(((path.hasPrefix("/") ? ["/"] : ["."]) + parts.dropLast()).joined(separator: "/"))
        return last == "." ? parent : (parent == "/" ? "" : parent) + "/" + last
    }

    static func json(_ value: some Encodable) throws -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        return Array(try encoder.encode(value)) + [UInt8(ascii: "\n")]
    }

    /// The value in a JSON file; nil if there is no file.
    ///
    /// - Parameter remedy: what to do about a damaged file.
    static func decoded<Value: Decodable>(_ path: String, remedy: String) throws -> Value? {
        guard let bytes = try bytes(path) else { return nil }
        let cause: String
        do {
            return try JSONDecoder().decode(Value.self, from: Data(bytes))
        } catch DecodingError.keyNotFound(let key, _) {
            cause = "it lacks '\(key.stringValue)'"
        } catch DecodingError.typeMismatch(_, let place), DecodingError.valueNotFound(_, let place) {
            cause = "'\(place.codingPath.first?.stringValue ?? "")' has a value of the wrong type"
        } catch {
            cause = "it is not valid JSON"
        }
        throw CommandError(.usage, "\(path) is damaged: \(cause); \(remedy)")
    }

    private static func reporting<Result>(_ status: ExitStatus, _ body: () throws -> Result) throws -> Result {
        do {
            return try body()
        } catch {
            throw CommandError(status, "\(error)")
        }
    }
}
