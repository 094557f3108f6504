/// A setting that cannot be used. One line that says which, from where, what is wrong and what to do.
package struct SettingsError: Error, Hashable, Sendable, CustomStringConvertible {
    /// A message that quotes a huge key or value keeps this many Unicode scalars at either end.
    private static let endScalarsMax = 600

    package let description: String

    package init(_ description: String) {
        let (scalars, kept) = (description.unicodeScalars, Self.endScalarsMax)
        self.description =
            scalars.count <= 2 * kept ? description : String(scalars.prefix(kept)) + "…" + String(scalars.suffix(kept))
    }

    /// The same error with the place it was found at in front.
    func at(_ place: some CustomStringConvertible) -> SettingsError {
        SettingsError("\(place): \(description)")
    }
}
