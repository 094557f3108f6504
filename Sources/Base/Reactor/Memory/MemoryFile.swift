import CLinux
import Glibc

/// Bytes in a memfd, which can be passed to another process.
package enum MemoryFile {
    package static func create(named name: String, _ bytes: UnsafeRawBufferPointer) throws(SystemError) -> Int32 {
        let descriptor = clinux_memfd_create(name)
        if descriptor >= 0, WholeFile.write(bytes, to: descriptor) { return descriptor }
        let error = SystemError.last(.other("write \(bytes.count) bytes to the memory file \(name)"))
        if descriptor >= 0 { close(descriptor) }
        throw error
    }

    /// Frees a range, if the kernel supports that. It must not be read again.
    package static func discard(_ range: Range<Int>, of descriptor: Int32) {
        _ = clinux_punch_hole(descriptor, range.lowerBound, range.count)
    }

    /// The whole content; nil if it cannot be read, and `errno` says why.
    package static func read(_ descriptor: Int32) -> [UInt8]? {
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { return nil }
        let bytes = [UInt8](unsafeUninitializedCapacity: status.st_size) { room, count in
            count = max(0, pread(descriptor, room.baseAddress, status.st_size, 0))
        }
        return bytes.count == status.st_size ? bytes : nil
    }
}
