import CacheStore
import Dispatch
import Glibc
package import Reactor
import Synchronization

/// The lock, the threads and the file that a `DiskLog` relies on.
final class RuntimeDiskHost: DiskHost {
    private let own = Lock()
    private let file: BlockFile
    private let writer: Waker
    private let replication = AtomicLazyReference<Waker>()
    private let report: @Sendable (DiskEvent) -> Void
    /// After a read has timed out, the start does without the file.
    private let isHung = Atomic(false)

    init(file: BlockFile, writer: Waker, report: @escaping @Sendable (DiskEvent) -> Void) {
        (self.file, self.writer, self.report) = (file, writer, report)
    }

    func connect(replication waker: Waker) { _ = replication.storeIfNil(waker) }

    func lock() { own.lock() }
    func unlock() { own.unlock() }
    func wakeWriter() { writer.wake() }
    func wakeReplication() { replication.load()?.wake() }

    func read(at offset: Int, into bytes: UnsafeMutableRawBufferPointer) -> Bool {
        guard !isHung.load(ordering: .relaxed) else { return false }
        do throws(SystemError) {
            try file.readLimitingWait(at: offset, byteCount: bytes.count).withUnsafeBytes { bytes.copyMemory(from: $0) }
            return true
        } catch {
            if error.code == ETIMEDOUT { isHung.store(true, ordering: .relaxed) }
            report(.readFailed(error))
            return false
        }
    }
}

extension BlockFile {
    /// Reads whole blocks for a start, into memory of its own, because the read may outlast this call.
    package func readLimitingWait(at offset: Int, byteCount: Int) throws(SystemError) -> [UInt8] {
        try limitingWait(to: "read") { [self] () throws(SystemError) in
            let blocks = UnsafeMutableRawBufferPointer.allocate(byteCount: byteCount, alignment: Self.blockBytes)
            defer { blocks.deallocate() }
            try read(at: offset, into: blocks)
            return Array(blocks)
        }
    }

    /// Runs `body` on another thread, and throws `ETIMEDOUT` if the disk hangs.
    func limitingWait<Value: Sendable>(
        to verb: String,
        _ body: @escaping @Sendable () throws(SystemError) -> Value
    ) throws(SystemError) -> Value {
        let result = Promise<Result<Value, SystemError>>()
        DispatchQueue.global().async { result.fulfill(Result(catching: body)) }
        guard let result = result.wait(milliseconds: DiskTier.blockingMillisecondsMax) else {
            throw SystemError(.other("\(verb) \(path)"), ETIMEDOUT)
        }
        return try result.get()
    }
}
