import Reactor
import Synchronization

/// A value that one thread provides once, and another waits for once.
final class Promise<Value: Sendable>: Sendable {
    private let value = Mutex<Value?>(nil)
    private let isFulfilled = Latch()

    func fulfill(_ value: Value) {
        self.value.withLock { $0 = value }
        isFulfilled.open()
    }

    /// Blocks the thread until there is a value.
    func wait() -> Value {
        isFulfilled.wait()
        guard let value = value.withLock({ $0.take() }) else { preconditionFailure("a promise was awaited twice") }
        return value
    }

    /// The same; nil if there is none after that time.
    func wait(milliseconds: Int) -> Value? {
        isFulfilled.wait(milliseconds: milliseconds)
        return value.withLock { $0.take() }
    }
}
