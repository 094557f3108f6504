/// A node's own short number for one generation of a member; 0 is nobody. Never reused in a process.
///
/// Public, since comparing two of a `package` type is a call through a witness table in another module.
public struct PeerNumber: Hashable, Comparable, Sendable {
    public var value: UInt32

    @inlinable
    public init(_ value: UInt32) {
        self.value = value
    }

    @inlinable
    public static var none: PeerNumber { PeerNumber(0) }

    // Written out, so that comparisons in other modules are inlined: loops over all slices are made of them.
    @inlinable
    public static func == (left: PeerNumber, right: PeerNumber) -> Bool { left.value == right.value }

    @inlinable
    public static func < (left: PeerNumber, right: PeerNumber) -> Bool { left.value < right.value }
}
