/// A set of counters whose instances are summed. It must contain only `UInt64` and `Int` fields.
package protocol Counts: BitwiseCopyable, Sendable {}

extension Counts {
    /// Adds `other` field by field.
    package mutating func add(_ other: Self) {
        withUnsafeMutableBytes(of: &self) { sums in
            withUnsafeBytes(of: other) { counts in
                let (sums, counts) = (sums.bindMemory(to: UInt64.self), counts.bindMemory(to: UInt64.self))
                for index in sums.indices { sums[index] &+= counts[index] }
            }
        }
    }
}
