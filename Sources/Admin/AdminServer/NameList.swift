/// Shortens lists of names for messages.
package enum NameList {
    /// Such as "n1, n2 and 7 more".
    ///
    /// - Parameter isComplete: false if the list may be shortened already, so that the rest cannot be counted.
    package static func text(_ names: [String], atMost limit: Int = 5, isComplete: Bool = true) -> String {
        let first = names.prefix(limit).joined(separator: ", ")
        guard names.count > limit else { return first }
        return isComplete ? "\(first) and \(names.count - limit) more" : "\(first) and others"
    }
}
