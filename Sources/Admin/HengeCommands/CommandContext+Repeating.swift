extension CommandContext {
    /// The interval between refreshes in commands that follow the cluster.
    var refreshInterval: Duration { .milliseconds(2 * pollMilliseconds) }

    /// Calls `look` repeatedly while standard output has a reader. Reports an outage once, and also its end.
    func repeating(until deadline: Deadline, _ look: () async throws -> Void) async throws -> ExitStatus {
        var isLost = false
        while hasReader() {
            try await Task.sleep(for: refreshInterval)
            if deadline.hasPassed { return .timedOut }
            do {
                try await look()
                if isLost { remark("reconnected") }
                isLost = false
            } catch let error as CommandError where error.status == .unreachable {
                if !isLost { remark("\(error); retrying") }
                isLost = true
            }
        }
        return .done
    }
}
