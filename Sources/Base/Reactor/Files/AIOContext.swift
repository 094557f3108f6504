import CLinux
import Glibc

/// A context of Linux AIO for the reads of one file, whose completions wake an event loop.
///
/// Destroying it waits for the reads in flight, and then 30 to 60 ms more. So do `execve` and process exit.
package final class AIOContext: Sendable {
    private let handle: UInt
    private let file: BlockFile
    private let waker: Waker

    /// Throws if the kernel or the sandbox has no AIO, or if the host's limit `fs.aio-max-nr` is reached.
    init(reading file: BlockFile, waking waker: Waker) throws(SystemError) {
        let handle = clinux_aio_create()
        guard handle != 0 else { throw .last(.other("create an AIO context")) }
        (self.handle, self.file, self.waker) = (handle, file, waker)
    }

    deinit { clinux_aio_destroy(handle) }

    /// Returns how many of the first reads the kernel has taken, or -1.
    func submit(_ reads: UnsafePointer<clinux_read>, count: Int) -> Int {
        Int(clinux_aio_submit(handle, file.descriptor, waker.descriptor, reads, Int32(count)))
    }

    /// Never waits.
    ///
    /// - Parameter results: has room for `FileReader.readsMax`.
    func take(into results: UnsafeMutablePointer<clinux_read_result>) -> Int { Int(clinux_aio_take(handle, results)) }
}
