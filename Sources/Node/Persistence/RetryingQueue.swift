import Dispatch
import Synchronization

/// A serial queue for writes to the data directory. It repeats those that have failed, so a node recovers from a full disk.
final class RetryingQueue: Sendable {
    /// In the order in which they are repeated.
    enum Subject: CaseIterable { case identity, keyRing, applications, log, version }

    typealias Write = @Sendable () throws -> Void

    private struct State {
        var failed: [Subject: Write] = [:]
        var isScheduled = false
        var isClosed = false
    }

    private static let retryMilliseconds = 500

    private let queue: DispatchQueue
    private let state = Mutex(State())

    init(label: String) { queue = DispatchQueue(label: label) }

    func async(_ body: @escaping @Sendable () -> Void) { queue.async(execute: body) }

    /// Waits for all that is queued, but not for retries. False if the deadline has come first.
    func wait(until deadline: DispatchTime) -> Bool {
        let done = DispatchSemaphore(value: 0)
        queue.async { done.signal() }
        return done.wait(timeout: deadline) == .success
    }

    /// Repeats the write until it does not throw, in place of an earlier one of that subject. Call it on the queue.
    func retry(_ subject: Subject, _ write: @escaping Write) {
        state.withLock { $0.failed[subject] = write }
        schedule()
    }

    /// Call it on the queue.
    func cancelRetry(of subject: Subject) { state.withLock { $0.failed[subject] = nil } }

    /// No retry begins from now on, because the directory is about to pass to another process.
    func endRetries() { state.withLock { $0.isClosed = true } }

    private func schedule() {
        guard !state.withLock({ exchange(&$0.isScheduled, with: true) }) else { return }
        queue.asyncAfter(deadline: .now() + .milliseconds(Self.retryMilliseconds)) { self.repeatFailed() }
    }

    private func repeatFailed() {
        state.withLock { $0.isScheduled = false }
        for subject in Subject.allCases {
            guard let write = state.withLock({ $0.isClosed ? nil : $0.failed[subject] }) else { continue }
            guard (try? write()) != nil else { return schedule() }
            cancelRetry(of: subject)
        }
    }
}
