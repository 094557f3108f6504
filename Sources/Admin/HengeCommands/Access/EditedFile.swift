private import Glibc
private import Reactor

/// A file that commands rewrite and nodes read, such as the users file.
struct EditedFile {
    /// The group of the packaged service.
    private static let serviceGroup = "henge"

    /// Without symbolic links, because a rename would replace the link.
    private let path: String

    init(_ given: String) {
        let resolved = realpath(given, nil)
        defer { free(resolved) }
        path = resolved.map { String(cString: $0) } ?? given
    }

    private var directory: String { path.lastIndex(of: "/").map { String(path[...$0]) } ?? "." }

    /// Runs `body` under a lock on the directory: the file itself is replaced, and may not exist yet.
    func locking(_ body: () throws -> Void) throws {
        let descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        defer { if descriptor >= 0 { close(descriptor) } }
        // If the directory is unusable, the read or the write says why. Some network file systems cannot lock it.
        while descriptor >= 0, flock(descriptor, LOCK_EX) != 0, errno == EINTR {}
        try body()
    }

    /// A new file is for its owner only.
    ///
    /// - Returns: a warning if the packaged service could not read a new file.
    func replace(with text: String) throws(CommandError) -> String? {
        let isNew = access(path, F_OK) != 0
        do throws(SystemError) {
            try WholeFile.replace(path, with: Array(text.utf8), mode: 0o600)
        } catch {
            throw CommandError(.failed, "\(error)")
        }
        guard isNew, geteuid() == 0, getgrnam(Self.serviceGroup) != nil else { return nil }
        return "only root can read \(path); for the service, run chgrp \(Self.serviceGroup) and chmod 640 on it"
    }
}
