/// Where a node answers reads from.
package enum ReadPlace: String, Sendable, CaseIterable {
    /// Whoever serves the slice is asked.
    case primary
    /// This node's own copy, where it has one and its holder lets it.
    case nearest
}
