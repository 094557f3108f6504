import Dispatch
import Synchronization

/// Threads that carry out blocking reads of one file for event loops. All but the first start when they are needed.
package final class ReadPool: Sendable {
    /// More threads keep a deeper queue at the disk, and compete with the workers for the processors.
    package static let threadsMax = 16

    /// `@unchecked Sendable`: from `add` until the result is posted, only the pool uses the bytes.
    struct Job: @unchecked Sendable {
        var slot: Int
        var offset: Int
        var bytes: UnsafeMutableRawBufferPointer
        var inbox: ReadInbox
    }

    /// The state that the threads retain, so that they do not keep the pool alive.
    private final class Queue: Sendable {
        struct State {
            /// The next job is the last of `leaving`.
            var (arriving, leaving): ([Job], [Job]) = ([], [])
            /// Queued or running.
            var jobCount = 0
            var threadCount = 1
        }

        let state = Mutex(State())
        /// Signalled once for each job, and at the end once for each thread.
        let signals = DispatchSemaphore(value: 0)

        func run(_ file: BlockFile) {
            while let job = next() {
                var error: SystemError?
                do throws(SystemError) { try file.read(at: job.offset, into: job.bytes) } catch let thrown {
                    error = thrown
                }
                state.withLock { $0.jobCount -= 1 }
                job.inbox.post(slot: job.slot, error: error)
            }
        }

        private func next() -> Job? {
            signals.wait()
            return state.withLock { state in
                if state.leaving.isEmpty {
                    while let job = state.arriving.popLast() { state.leaving.append(job) }
                }
                return state.leaving.popLast()
            }
        }
    }

    let file: BlockFile
    private let queue = Queue()

    package init(reading file: BlockFile) throws(SystemError) {
        self.file = file
        try startThread()
    }

    deinit {
        for _ in 0..<queue.state.withLock({ $0.threadCount }) { queue.signals.signal() }
    }

    private func startThread() throws(SystemError) {
        _ = try ThreadHandle(name: "henge-disk-read") { [queue, file] in queue.run(file) }
    }

    func add(_ job: Job) {
        let needsThread = queue.state.withLock { state in
            state.arriving.append(job)
            state.jobCount += 1
            guard state.jobCount > state.threadCount, state.threadCount < Self.threadsMax else { return false }
            state.threadCount += 1
            return true
        }
        queue.signals.signal()
        // The threads that exist go on if the system has no more.
        if needsThread { try? startThread() }
    }
}

/// Where a `ReadPool` leaves its results for one `FileReader`.
///
/// It owns the reader's buffers, because a thread may still fill one after the reader has ended. `@unchecked Sendable`: only
/// the reader's thread takes and returns buffers.
final class ReadInbox: @unchecked Sendable {
    let results = Mailbox<(slot: Int, error: SystemError?)>(messagesMax: FileReader.readsMax)
    let waker: Waker
    var buffers: ReadBuffers

    init(waker: Waker, bufferBytes: Int) {
        self.waker = waker
        buffers = ReadBuffers(byteCount: bufferBytes)
    }

    func post(slot: Int, error: SystemError?) {
        if results.post((slot, error)).needsWake { waker.wake() }
    }
}
