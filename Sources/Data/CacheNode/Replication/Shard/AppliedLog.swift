/// How far each slice of a shard has applied the cluster log.
///
/// A shard applies a table in steps, in the order of its slices, and workers run in between. A slice that still has its old
/// view must make its proposals under the old index, or the log would accept a decision that ignores the newer entries.
struct AppliedLog {
    struct Position: Equatable {
        var index: UInt64 = 0
        /// Which of the node's logs the index refers to.
        var logNumber = 0
    }

    /// What all slices have applied.
    private var complete = Position()
    /// What the slices below `boundary` have applied.
    private var newest = Position()
    private var boundary = 0

    subscript(slice: Int) -> Position { slice < boundary ? newest : complete }

    /// - Parameter boundary: the first slice that keeps its old view for now; nil in the last step.
    mutating func advance(to position: Position, below boundary: Int?) {
        (newest, self.boundary) = (position, boundary ?? 0)
        if boundary == nil { complete = position }
    }
}
