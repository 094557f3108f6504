/// A field that makes the compiler pass the enclosing struct by address.
///
/// The compiler treats a struct of known layout as a bundle of registers, however large, `~Copyable` or not: to call a method
/// that does not mutate it, it may copy all of it to the stack first. That was three copies of a shard for each key of a
/// batch, and five sixths of the time that it took to compile the control plane. An existential cannot be held in registers,
/// so a struct that contains one is always passed by its address.
public struct InPlace: Sendable {
    private let opaque: (any Sendable)? = nil

    public init() {}
}
