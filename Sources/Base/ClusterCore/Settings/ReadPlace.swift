/// Where a node answers reads from.
///
/// Per request, use `if case`: from another module, `==` is a call through a witness table.
package enum ReadPlace: String, Sendable, CaseIterable {
    /// The slice's primary.
    case primary
    /// This node's own replica, where it has one and its primary lets it.
    case nearest
}
