/// A line of a users or tokens file.
package enum AccessLine {
    /// The fields up to a comment, which begins with `#` at the start of a field.
    package static func fields(_ line: Substring) -> [Substring] {
        Array(line.split(whereSeparator: \.isWhitespace).prefix { !$0.hasPrefix("#") })
    }
}
