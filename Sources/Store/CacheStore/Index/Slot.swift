typealias SlotPointer = UnsafeMutablePointer<UInt64>

/// The fields of a slot.
enum Slot {
    static let tagShift: UInt64 = 38
    static let frequencyShift: UInt64 = 36
    static let kindShift: UInt64 = 34
    static let locationMask: UInt64 = 1 << 34 - 1
    static let kindMask: UInt64 = 3 << kindShift
    static let frequencyMax: UInt8 = 3

    /// A slot is empty if all its bits are 0, so no stub lies at location 0.
    enum Kind: UInt64 {
        case stub = 0
        case small = 1
        case main = 2
        case tombstone = 3
    }

    @inline(__always)
    static func make(tag: UInt64, kind: Kind, frequency: UInt8, location: UInt64) -> UInt64 {
        tag &<< tagShift | UInt64(frequency) &<< frequencyShift | kind.rawValue &<< kindShift | location
    }

    @inline(__always)
    static func location(_ slot: UInt64) -> UInt64 { slot & locationMask }

    @inline(__always)
    static func frequency(_ slot: UInt64) -> UInt8 { UInt8(truncatingIfNeeded: slot &>> frequencyShift & 3) }

    /// Counts a use. It sends no access hint: a write takes the item's frequency to the replicas itself.
    @inline(__always)
    static func raiseFrequency(_ slot: SlotPointer) {
        if frequency(slot.pointee) < frequencyMax { slot.pointee &+= 1 &<< frequencyShift }
    }

    @inline(__always)
    static func raiseFrequency(_ slot: SlotPointer, to wanted: UInt8) {
        let (old, new) = (frequency(slot.pointee), min(wanted, frequencyMax))
        if new > old { slot.pointee &+= UInt64(new &- old) &<< frequencyShift }
    }

    static func lowerFrequency(_ slot: SlotPointer) {
        if frequency(slot.pointee) > 0 { slot.pointee &-= 1 &<< frequencyShift }
    }

    @inline(__always)
    static func isMain(_ slot: UInt64) -> Bool { slot & kindMask == Kind.main.rawValue &<< kindShift }

    @inline(__always)
    static func isTombstone(_ slot: UInt64) -> Bool { slot & kindMask == kindMask }

    @inline(__always)
    static func isStub(_ slot: UInt64) -> Bool { slot & kindMask == 0 }

    /// Whether the slot holds an item of the small or the main pool.
    @inline(__always)
    static func isInMemory(_ slot: UInt64) -> Bool { (slot &>> kindShift &- 1) & 2 == 0 }

    /// The slot of the same item in another place.
    @inline(__always)
    static func moved(_ slot: UInt64, kind: Kind, frequency: UInt8, location: UInt64) -> UInt64 {
        make(tag: slot &>> tagShift, kind: kind, frequency: frequency, location: location)
    }
}
