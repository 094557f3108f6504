public import ClusterCore

/// What a plain read says about its gateway's near cache.
///
/// A *validator* is a number by which nodes recognize one value of a key, like an entity tag in HTTP. It travels as `unique`
/// and the rest as `flags`. Plain reads have no other use for either.
public struct Validation: Hashable, Sendable {
    /// In place of a validator, if the gateway has no entry. Every validator is greater.
    @inlinable public static var noEntry: UInt64 { 1 }
    /// From this size on, a value costs more than a second round trip.
    @inlinable public static var largeBytesMin: Int { 16 * 1024 }
    @inlinable static var sharesFetchBit: UInt32 { 1 << 31 }

    public var validator: UInt64
    /// Shorter values need no validator.
    public var valueBytesMin: Int
    /// Another read of the key is under way, so the node is to respond `changed` instead of sending a large value.
    public var sharesFetch: Bool

    @inlinable
    public init(validator: UInt64, valueBytesMin: Int, sharesFetch: Bool) {
        (self.validator, self.valueBytesMin, self.sharesFetch) = (validator, valueBytesMin, sharesFetch)
    }

    @inlinable
    var flags: UInt32 { UInt32(truncatingIfNeeded: valueBytesMin) | (sharesFetch ? Self.sharesFetchBit : 0) }

    /// Writes it into an encoded read.
    @inlinable
    public func write(toFrame frame: UnsafeMutableRawBufferPointer) {
        frame.storeBytes(of: flags.littleEndian, toByteOffset: RequestFrame.flagsOffset, as: UInt32.self)
        frame.storeBytes(of: validator.littleEndian, toByteOffset: RequestFrame.uniqueOffset, as: UInt64.self)
    }
}

extension RequestFrame {
    /// Nil unless it is a read of a gateway with a near cache.
    @inlinable
    public var validation: Validation? {
        guard unique != 0, verb == .get || verb == .metaGet, !parameters.options.contains(.compares) else { return nil }
        let bit = Validation.sharesFetchBit
        return Validation(validator: unique, valueBytesMin: Int(flags & ~bit), sharesFetch: flags & bit != 0)
    }

    /// Has a read bring its own value, however large.
    @inlinable
    public mutating func stopSharingFetch() { if validation != nil { flags &= ~Validation.sharesFetchBit } }
}
