extension CommandContext {
    /// Between two looks at something that is followed.
    var refreshInterval: Duration { .milliseconds(2 * pollMilliseconds) }

    /// Has `look` write again and again, for as long as somebody reads. An outage is told once, and so is its end.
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
