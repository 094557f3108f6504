import PeerProtocol

/// How a request from another process counts in statistics.
struct ServedRequest {
    let outcome: RequestSamples.Outcome
    /// Of the value that was read or written.
    let valueBytes: Int

    /// - Parameter foundBytes: the length of the value that a read has found; nil for a miss.
    @inline(__always)
    init(_ frame: RequestFrame, foundBytes: Int?) {
        if frame.isNonIdempotent {
            (outcome, valueBytes) = (.write, frame.value.count)
        } else {
            (outcome, valueBytes) = (foundBytes == nil ? .miss : .hit, foundBytes ?? 0)
        }
    }
}
