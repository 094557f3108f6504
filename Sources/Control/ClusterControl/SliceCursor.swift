import ClusterCore

/// Polls a condition on all slices. It starts at the slice that failed last, so most polls look at one.
struct SliceCursor: Sendable {
    private var slice = 0

    mutating func allSatisfy(_ condition: (Int) -> Bool) -> Bool {
        for _ in 0..<Slice.count {
            guard condition(slice) else { return false }
            slice = (slice + 1) & (Slice.count - 1)
        }
        return true
    }
}
