import Glibc

/// Small files, read and replaced as a whole.
package enum WholeFile {
    /// The content of a file; nil where there is none.
    ///
    /// - Parameter bytesMax: for a longer file, the first `bytesMax + 1` bytes are returned.
    package static func read(_ path: String, bytesMax: Int = .max - 1) throws(SystemError) -> [UInt8]? {
        let operation = SystemError.Operation.other("read \(path)")
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            if errno == ENOENT { return nil }
            throw .last(operation)
        }
        defer { close(descriptor) }
        var (bytes, status) = ([UInt8](), stat())
        if fstat(descriptor, &status) == 0 { bytes.reserveCapacity(min(status.st_size, bytesMax)) }
        var part = [UInt8](repeating: 0, count: 64 << 10)
        while bytes.count <= bytesMax {
            let count = Glibc.read(descriptor, &part, min(part.count, bytesMax + 1 - bytes.count))
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw .last(operation) }
            if count == 0 { break }
            bytes += part[..<count]
        }
        return bytes
    }

    /// Replaces a file atomically. After a power loss it has either the complete old or the complete new content.
    ///
    /// - Parameter mode: the permissions of a new file. One that was there keeps its own and its group, and under root its owner.
    package static func replace(_ path: String, with bytes: [UInt8], mode: UInt32) throws(SystemError) {
        let operation = SystemError.Operation.other("write \(path)")
        var status = stat()
        let isNew = stat(path, &status) != 0
        let beside = path + ".new"
        unlink(beside)
        let descriptor = open(beside, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, isNew ? mode : status.st_mode & 0o777)
        guard descriptor >= 0 else { throw .last(operation) }
        defer { close(descriptor) }
        if !isNew {
            _ = fchown(descriptor, geteuid() == 0 ? status.st_uid : .max, status.st_gid)
            // The umask has applied to the mode.
            _ = fchmod(descriptor, status.st_mode & 0o777)
        }
        guard write(bytes, to: descriptor), fsync(descriptor) == 0, rename(beside, path) == 0 else {
            let error = SystemError.last(operation)
            unlink(beside)
            throw error
        }
        let slash = path.lastIndex(of: "/")
        try sync(slash.map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? ".", operation)
    }

    /// Whether all of it was written; what failed is in `errno`.
    package static func write(_ bytes: [UInt8], to descriptor: Int32) -> Bool {
        bytes.withUnsafeBytes { write($0, to: descriptor) }
    }

    package static func write(_ bytes: UnsafeRawBufferPointer, to descriptor: Int32) -> Bool {
        var written = 0
        while written < bytes.count {
            let count = Glibc.write(descriptor, bytes.baseAddress?.advanced(by: written), bytes.count - written)
            if count < 0, errno == EINTR { continue }
            if count < 0 { return false }
            written += count
        }
        return true
    }

    /// Brings the creations, renames and removals in a directory to disk.
    package static func sync(_ directory: String, _ operation: SystemError.Operation) throws(SystemError) {
        let descriptor = open(directory, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw .last(operation) }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw .last(operation) }
    }

    /// Makes a directory, and those above it that are missing.
    package static func makeDirectory(_ path: String, mode: UInt32) throws(SystemError) {
        var end = path.startIndex
        repeat {
            end = path[end...].dropFirst().firstIndex(of: "/") ?? path.endIndex
            // Parent directories may be shared, so only the last component gets `mode`.
            let part = String(path[..<end])
            let operation = SystemError.Operation.other("create the directory \(part)")
            if mkdir(part, end == path.endIndex ? mode : 0o755) == 0 {
                // A parent may be writable without being readable.
                try? sync(part + "/..", operation)
            } else if errno != EEXIST {
                throw .last(operation)
            }
        } while end != path.endIndex
    }
}
