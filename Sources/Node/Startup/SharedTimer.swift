import Synchronization

/// Wakes the periodic tasks of a process together. Each `Task.sleep` would wake several threads of the runtime by itself.
package enum SharedTimer {
    private static let origin = ContinuousClock.now
    /// The running timers, by their deadline in milliseconds since `origin`.
    private static let timers = Mutex<[Int: Task<Void, Never>]>([:])

    /// Waits for the next multiple of the interval, so for at most one interval. Choose one that divides a second, or whole
    /// seconds.
    ///
    /// - Returns: false if the task is cancelled. A cancellation does not shorten the wait.
    @discardableResult
    package static func wait(everyMilliseconds interval: Int) async -> Bool {
        if Task.isCancelled { return false }
        let now = Int(origin.duration(to: .now) / .milliseconds(1))
        let end = deadline(after: now, interval: interval)
        let timer = timers.withLock { timers in
            if let running = timers[end] { return running }
            let timer = Task<Void, Never> { try? await Task.sleep(until: origin + .milliseconds(end)) }
            timers = timers.filter { $0.key > now }
            timers[end] = timer
            return timer
        }
        await timer.value
        return !Task.isCancelled
    }

    /// A timer that has fired a rounding error early must not fire again.
    static func deadline(after now: Int, interval: Int) -> Int { ((now + 1) / interval + 1) * interval }
}
