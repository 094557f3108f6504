// Slices as runs: entries and messages name thousands of them.

extension [Range<Int>] {
    /// Adds a slice that is above all others: to the last run where it comes next.
    package mutating func add(_ slice: Int) {
        if let last, last.upperBound == slice {
            self[count - 1] = last.lowerBound..<(slice + 1)
        } else {
            append(slice..<(slice + 1))
        }
    }
}
