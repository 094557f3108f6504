import CLinux

/// Lets threads wait until another one opens it.
///
/// Its timeout follows the monotonic clock. That of a `DispatchSemaphore` ends early or late if the wall clock is stepped.
/// Sendable because its word is only used atomically.
package final class Latch: @unchecked Sendable {
    private let word = UnsafeMutablePointer<Int32>.allocate(capacity: 1)

    package init() { word.initialize(to: 0) }

    deinit { word.deallocate() }

    package func open() { withExtendedLifetime(self) { clinux_latch_open(word) } }

    /// Returns when it is open, or after that time.
    package func wait(milliseconds: Int? = nil) {
        withExtendedLifetime(self) { clinux_latch_wait(word, milliseconds ?? -1) }
    }
}
