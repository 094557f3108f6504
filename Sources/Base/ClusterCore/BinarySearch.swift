extension Array {
    /// The index of the first element for which `isBefore` is false, or `count`. All for which it is true must come first.
    @inlinable
    package func partitionPoint(_ isBefore: (borrowing Element) -> Bool) -> Int {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if isBefore(self[middle]) { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
