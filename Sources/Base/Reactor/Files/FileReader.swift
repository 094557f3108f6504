import CLinux
package import ClusterCore
import Glibc

// Reads of a file for an event loop.
//
// Problem: epoll does not work for files, and a read that blocks stops all clients of the loop. Handing each read to another
// thread costs three times the processor time of the read itself.
//
// Idea used: Linux AIO. An iteration submits all its reads with one system call. Their completions signal the eventfd that
// wakes the loop anyway, and are taken from the kernel's ring without a call. `RWF_NOWAIT` makes the kernel refuse a read for
// which the submission would block. Such reads, failed ones, and all reads without AIO go to a `ReadPool`.

/// The reads of one event loop. Only the loop's thread uses it.
package final class FileReader {
    package static let readsMax = Int(CLINUX_READS_MAX)

    package struct Completion {
        package let id: UInt64
        /// Exactly the range that was asked for, valid during the call.
        package let result: Result<UnsafeRawBufferPointer, SystemError>
        /// The range with its alignment.
        package let alignedBytes: Int
        package let startedAt: Instant
        package let isFromPool: Bool
    }

    private struct Slot {
        var id: UInt64
        /// The buffer's offset in the file.
        var offset: Int
        var buffer: UnsafeMutableRawBufferPointer
        /// The part of the buffer that was asked for.
        var wanted: Range<Int>
        var startedAt: Instant
    }

    private let pool: ReadPool
    private let inbox: ReadInbox
    private let slots = UnsafeMutablePointer<Slot>.allocate(capacity: readsMax)
    private var freeSlots = Array(0..<readsMax)
    /// The first `addedCount` have not been submitted yet.
    private let added = UnsafeMutablePointer<clinux_read>.allocate(capacity: readsMax)
    private var addedCount = 0
    private let kernelResults = UnsafeMutablePointer<clinux_read_result>.allocate(capacity: readsMax)
    private var poolResults: [(slot: Int, error: SystemError?)] = []
    private var context: AIOContext?
    /// Whether new reads go to `context`.
    private var submitsToKernel = false
    private var kernelCount = 0
    private var poolCount = 0

    /// - Parameter bufferBytes: reads in flight beyond this size allocate memory.
    package init(pool: ReadPool, waking waker: Waker, bufferBytes: Int) {
        self.pool = pool
        inbox = ReadInbox(waker: waker, bufferBytes: bufferBytes)
    }

    deinit {
        // Releasing the context waits for the reads in flight, whose buffers are freed afterwards.
        context = nil
        slots.deallocate()
        added.deallocate()
        kernelResults.deallocate()
    }

    package var pendingCount: Int { Self.readsMax - freeSlots.count }
    package var hasRoom: Bool { !freeSlots.isEmpty }
    /// AIO would read a buffered file synchronously.
    package var usesAIO: Bool { submitsToKernel && pool.file.isDirect }
    /// Whether `stopAIO` has yet to return a context.
    package var hasContext: Bool { context != nil }

    /// Reads use AIO from now on. If that throws, they stay with the pool, and there may be a context to stop.
    package func startAIO() throws(SystemError) {
        let context = if let context { context } else { try AIOContext(reading: pool.file, waking: inbox.waker) }
        self.context = context
        // An empty read shows whether the file system knows `RWF_NOWAIT`, and does not touch the disk.
        var probe = clinux_read(bytes: nil, count: 0, offset: 0, token: Self.probeToken)
        guard context.submit(&probe, count: 1) == 1 else {
            throw .last(.other("read \(pool.file.path) without blocking"))
        }
        submitsToKernel = true
    }

    private static let probeToken = UInt64.max

    /// Reads use the pool from now on. Returns the context once it has no reads in flight, for another thread to end.
    package func stopAIO() -> AIOContext? {
        submitsToKernel = false
        return kernelCount == 0 ? context.take() : nil
    }

    /// Adds a read of any range, for `submit`. There must be room.
    package func add(id: UInt64, offset: Int, byteCount: Int, now: Instant) {
        precondition(offset >= 0 && byteCount > 0, "a read of \(byteCount) bytes at \(offset)")
        let mask = pool.file.readAlignment - 1
        let (start, end) = (offset & ~mask, (offset + byteCount + mask) & ~mask)
        let (slot, buffer) = (freeSlots.removeLast(), inbox.buffers.take(byteCount: end - start))
        let wanted = (offset - start)..<(offset - start + byteCount)
        (slots + slot).initialize(to: Slot(id: id, offset: start, buffer: buffer, wanted: wanted, startedAt: now))
        (added + addedCount).initialize(
            to: clinux_read(bytes: buffer.baseAddress, count: UInt(buffer.count), offset: start, token: UInt64(slot))
        )
        addedCount += 1
    }

    /// Starts the reads that were added. The loop is woken when one has ended.
    package func submit() {
        guard addedCount > 0 else { return }
        let taken = usesAIO ? max(context?.submit(added, count: addedCount) ?? 0, 0) : 0
        kernelCount += taken
        for place in taken..<addedCount { passToPool(Int(added[place].token)) }
        addedCount = 0
    }

    private func passToPool(_ slot: Int) {
        poolCount += 1
        pool.add(ReadPool.Job(slot: slot, offset: slots[slot].offset, bytes: slots[slot].buffer, inbox: inbox))
    }

    /// Calls `body` for each read that has ended. `body` must not use the reader.
    package func takeCompletions(_ body: (Completion) -> Void) {
        while kernelCount > 0, let count = context?.take(into: kernelResults), count > 0 {
            for place in 0..<count where kernelResults[place].token != Self.probeToken {
                let slot = Int(kernelResults[place].token)
                kernelCount -= 1
                if kernelResults[place].result == slots[slot].buffer.count {
                    complete(slot, error: nil, isFromPool: false, body)
                } else {
                    passToPool(slot)
                }
            }
        }
        guard poolCount > 0 else { return }
        inbox.results.drain(into: &poolResults)
        poolCount -= poolResults.count
        for (slot, error) in poolResults { complete(slot, error: error, isFromPool: true, body) }
    }

    private func complete(_ slot: Int, error: SystemError?, isFromPool: Bool, _ body: (Completion) -> Void) {
        let read = slots[slot]
        body(
            Completion(
                id: read.id,
                result: error.map { .failure($0) }
                    ?? .success(UnsafeRawBufferPointer(rebasing: read.buffer[read.wanted])),
                alignedBytes: read.buffer.count,
                startedAt: read.startedAt,
                isFromPool: isFromPool
            )
        )
        inbox.buffers.giveBack(read.buffer)
        freeSlots.append(slot)
    }
}
