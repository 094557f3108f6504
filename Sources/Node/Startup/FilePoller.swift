import Dispatch
package import Logging

/// Polls a process's files on a queue of its own, because disks may be slow, and logs what is wrong with them.
package final class FilePoller: Sendable {
    private static let intervalMilliseconds = 500

    /// All reading and adopting happens here, so that older content never replaces newer.
    let queue = DispatchQueue(label: "henge.settings")
    private let logger: Logger

    package init(logger: Logger) { self.logger = logger }

    /// Runs until it is cancelled.
    ///
    /// - Parameter poll: adopts what has changed, and returns the present warnings. Each is logged when it appears.
    package func run(_ poll: @escaping @Sendable () -> [String]) async {
        var logged: [String] = []
        while await SharedTimer.wait(everyMilliseconds: Self.intervalMilliseconds) {
            let warnings = await withCheckedContinuation { done in queue.async { done.resume(returning: poll()) } }
            for warning in warnings where !logged.contains(warning) {
                logger.warning("a file needs attention", metadata: ["reason": "\(warning)"])
            }
            logged = warnings
        }
    }

    package func noteAdoption(of paths: [String]) {
        for path in paths { logger.notice("adopted a changed file", metadata: ["file": "\(path)"]) }
    }
}
