// Slices as runs: entries and messages name thousands of them.

extension [Range<Int>] {
    /// Appends a slice that is higher than all others, extending the last run if it is adjacent.
    package mutating func add(_ slice: Int) {
        if let last, last.upperBound == slice {
            self[count - 1] = last.lowerBound..<(slice + 1)
        } else {
            append(slice..<(slice + 1))
        }
    }
}
