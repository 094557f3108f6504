import CLinux
import Glibc
import Synchronization

/// A file that is read and written in aligned blocks, past the page cache (`O_DIRECT`) if its file system allows that.
///
/// Any thread may use it. All methods block.
package final class BlockFile: Sendable {
    /// Buffers, and the offsets and lengths of writes, must be multiples of this.
    package static let blockBytes = 4096

    package let path: String
    package let descriptor: Int32
    /// The same for the offsets and lengths of reads. A smaller one reads less around a small record.
    let readAlignment: Int
    private let direct: Atomic<Bool>

    /// Takes ownership of the descriptor, and closes it in `deinit`.
    package init(_ descriptor: Int32, path: String, wantsDirect: Bool = true) {
        (self.descriptor, self.path) = (descriptor, path)
        let isDirect = clinux_set_direct(descriptor, wantsDirect ? 1 : 0) == 0 && wantsDirect
        direct = Atomic(isDirect)
        let alignment = Int(clinux_direct_alignment(descriptor))
        readAlignment = !isDirect ? 1 : [512, 1024, 2048].contains(alignment) ? alignment : Self.blockBytes
        // An update of the access time could wait for the journal.
        _ = clinux_keep_access_time(descriptor)
        posix_fadvise(descriptor, 0, 0, POSIX_FADV_RANDOM)
    }

    deinit { close(descriptor) }

    package var isDirect: Bool { direct.load(ordering: .relaxed) }

    /// Fills `bytes`. If the file ends earlier, the error is `ENODATA`.
    package func read(at offset: Int, into bytes: UnsafeMutableRawBufferPointer) throws(SystemError) {
        try transfer(bytes.count, "read") { done in
            pread(descriptor, bytes.baseAddress?.advanced(by: done), bytes.count - done, offset + done)
        }
    }

    package func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(SystemError) {
        try transfer(bytes.count, "write") { done in
            pwrite(descriptor, bytes.baseAddress?.advanced(by: done), bytes.count - done, offset + done)
        }
    }

    private func transfer(_ count: Int, _ verb: String, _ call: (_ done: Int) -> Int) throws(SystemError) {
        var done = 0
        while done < count {
            let wasDirect = isDirect
            let result = call(done)
            if result > 0 {
                done += result
                // Only the end of the file, or of the space, cuts a transfer within a block.
                if done == count || done % readAlignment == 0 { continue }
            }
            let code = result < 0 ? errno : ENODATA
            if code == EINTR { continue }
            // Some file systems accept the flag and refuse the transfers, and some devices have larger blocks.
            guard code == EINVAL, wasDirect, done == 0, clinux_set_direct(descriptor, 0) == 0 else {
                throw SystemError(.other("\(verb) \(path)"), code)
            }
            direct.store(false, ordering: .relaxed)
        }
    }

    /// Makes all completed writes durable.
    package func sync() throws(SystemError) {
        while fdatasync(descriptor) != 0 {
            let code = errno
            if code != EINTR { throw SystemError(.other("sync \(path)"), code) }
        }
    }

    /// Makes the file at least that long, and reserves its space if the file system can do that.
    package func allocate(byteCount: Int) throws(SystemError) {
        var status = stat()
        if fstat(descriptor, &status) == 0, status.st_size >= byteCount, status.st_blocks * 512 >= byteCount { return }
        while clinux_allocate(descriptor, byteCount) != 0 {
            var code = errno
            if code == EINTR { continue }
            if code == EOPNOTSUPP || code == ENOSYS {
                if status.st_size >= byteCount || ftruncate(descriptor, byteCount) == 0 { return }
                code = errno
            }
            throw SystemError(.other("allocate \(byteCount) bytes for \(path)"), code)
        }
    }

    /// Sets NOCOW on btrfs, where `allocate` would otherwise reserve nothing for overwrites. That needs an empty file.
    ///
    /// - Returns: false if overwrites still take new space.
    @discardableResult
    package func overwriteInPlace() -> Bool { clinux_avoid_copy_on_write(descriptor) == 0 }

    /// Makes ext4 load the file's block map. An asynchronous read would otherwise wait for it when it is submitted.
    package func loadExtents() { clinux_load_extents(descriptor) }
}
