import Glibc

/// A listener for clients on this host, at a path: a unix socket. They pay half of what TCP costs.
package struct LocalListener: Sendable {
    /// The longest path, in bytes.
    package static let pathBytesMax = 107

    package let descriptor: Int32
    package let path: String
    /// The device and inode identify the socket file.
    private let device: dev_t
    private let number: ino_t

    /// Opens a listener. A socket file that nobody listens on any more is replaced; one in use is an error, and so is any other
    /// file.
    ///
    /// - Parameter mode: the file's permissions. Connecting needs write permission.
    package init(path: String, mode: UInt32, backlog: Int32 = Socket.backlogDefault) throws(SystemError) {
        let operation = SystemError.Operation.listenLocally(path)
        try Self.check(path: path)
        var status = stat()
        if lstat(path, &status) == 0 {
            guard try !Self.isInUse(path, operation) else { throw SystemError(operation, EADDRINUSE) }
            guard unlink(path) == 0 || errno == ENOENT else { throw .last(operation) }
        }
        let descriptor = try Self.socket(operation)
        do throws(SystemError) {
            // The file is created with these permissions, minus the umask.
            guard fchmod(descriptor, mode) == 0 else { throw .last(operation) }
            guard Self.withAddress(path, { bind(descriptor, $0, $1) }) == 0 else { throw .last(operation) }
            // No client can connect before `listen`.
            guard chmod(path, mode) == 0, lstat(path, &status) == 0, listen(descriptor, backlog) == 0 else {
                let error = SystemError.last(operation)
                unlink(path)
                throw error
            }
        } catch {
            Socket.close(descriptor)
            throw error
        }
        self.descriptor = descriptor
        self.path = path
        device = status.st_dev
        number = status.st_ino
    }

    /// Throws if the path is too long, another kind of file is there, or its directory is missing. Changes nothing.
    package static func check(path: String) throws(SystemError) {
        let operation = SystemError.Operation.listenLocally(path)
        guard path.utf8.count <= pathBytesMax else { throw SystemError(operation, ENAMETOOLONG) }
        var status = stat()
        if lstat(path, &status) == 0 {
            guard status.st_mode & S_IFMT == S_IFSOCK else { throw SystemError(operation, EEXIST) }
        } else if let slash = path.lastIndex(of: "/"), stat(String(path[...slash]), &status) != 0 {
            throw .last(operation)
        }
    }

    /// The path of the listener that accepted a connection; nil if it is not a unix socket.
    package static func path(ofConnection descriptor: Int32) -> String? {
        var (address, length) = (sockaddr_un(), socklen_t(MemoryLayout<sockaddr_un>.size))
        let result = withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { getsockname(descriptor, $0, &length) }
        }
        guard result == 0, address.sun_family == sa_family_t(AF_UNIX) else { return nil }
        return withUnsafeBytes(of: &address.sun_path) { bytes in
            String(decoding: bytes.prefix(while: { $0 != 0 }), as: UTF8.self)
        }
    }

    /// Continues with a listener of the previous process.
    package init(inherited descriptor: Int32, path: String, mode: UInt32) {
        var status = stat()
        if lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFSOCK { chmod(path, mode) } else { status = stat() }
        self.descriptor = descriptor
        self.path = path
        device = status.st_dev
        number = status.st_ino
    }

    /// Closes the listener and removes its file, unless that has been replaced.
    package func close() {
        Socket.close(descriptor)
        removeFile()
    }

    /// Removes the socket file, for a caller that has closed the descriptor itself.
    package func removeFile() {
        var status = stat()
        if lstat(path, &status) == 0, status.st_dev == device, status.st_ino == number { unlink(path) }
    }

    /// Connects to a listener at a path, without waiting.
    package static func connect(to path: String) throws(SystemError) -> Int32 {
        let operation = SystemError.Operation.other("connect to \(path)")
        let descriptor = try socket(operation)
        guard withAddress(path, { Glibc.connect(descriptor, $0, $1) }) == 0 else {
            let error = SystemError.last(operation)
            Socket.close(descriptor)
            throw error
        }
        return descriptor
    }

    private static func isInUse(_ path: String, _ operation: SystemError.Operation) throws(SystemError) -> Bool {
        let descriptor = try socket(operation)
        defer { Socket.close(descriptor) }
        if withAddress(path, { Glibc.connect(descriptor, $0, $1) }) == 0 { return true }
        // A full backlog means that a process is listening.
        return errno != ECONNREFUSED && errno != ENOENT
    }

    private static func socket(_ operation: SystemError.Operation) throws(SystemError) -> Int32 {
        let flags = Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        let descriptor = Glibc.socket(AF_UNIX, flags, 0)
        guard descriptor >= 0 else { throw .last(operation) }
        return descriptor
    }

    private static func withAddress(_ path: String, _ body: (UnsafePointer<sockaddr>, socklen_t) -> Int32) -> Int32 {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8.prefix(pathBytesMax)) }
        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                body($0, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
    }
}
