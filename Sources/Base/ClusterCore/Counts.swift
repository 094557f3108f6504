/// Counts that several places keep and that are read as sums: a value of `UInt64` and `Int`, and nothing else.
package protocol Counts: BitwiseCopyable, Sendable {}

extension Counts {
    /// Adds another place's counts, each to its own.
    package mutating func add(_ other: Self) {
        withUnsafeMutableBytes(of: &self) { sums in
            withUnsafeBytes(of: other) { counts in
                let (sums, counts) = (sums.bindMemory(to: UInt64.self), counts.bindMemory(to: UInt64.self))
                for index in sums.indices { sums[index] &+= counts[index] }
            }
        }
    }
}
