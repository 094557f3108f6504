/// The holders of a key, by their indices in the `HolderBook`. If there are more than four, it may include others too.
enum HolderSet: Equatable {
    /// Up to four indices in ascending order. The last one is repeated to fill the vector.
    case few(SIMD4<UInt16>)
    /// A holder's bit is its index modulo 64.
    case many(mask: UInt64)

    init(index: Int) { self = .few(SIMD4<UInt16>(repeating: UInt16(index))) }

    private var mask: UInt64 {
        switch self {
        case .few(let members):
            var bits: UInt64 = 0
            for lane in members.indices { bits |= 1 &<< UInt64(members[lane]) }
            return bits
        case .many(let bits):
            return bits
        }
    }

    func union(_ other: HolderSet) -> HolderSet {
        guard case .few = self, case .few = other else { return .many(mask: mask | other.mask) }
        var members = SIMD4<UInt16>.zero
        var start = 0
        for lane in members.indices {
            let next = min(first(from: start), other.first(from: start))
            if next != .max { start = next + 1 }
            members[lane] = UInt16(start - 1)
        }
        let isComplete = min(first(from: start), other.first(from: start)) == Int.max
        return isComplete ? .few(members) : .many(mask: mask | other.mask)
    }

    func contains(_ index: Int) -> Bool { first(from: index) == index }

    /// Its members from `start` up to `count`, which is excluded, in ascending order.
    func indices(from start: Int = 0, below count: Int) -> some Sequence<Int> {
        sequence(state: start) { (next: inout Int) -> Int? in
            let index = self.first(from: next)
            guard index < count else { return nil }
            next = index + 1
            return index
        }
    }

    /// The lowest member that is not below `start`; `Int.max` if there is none.
    private func first(from start: Int) -> Int {
        switch self {
        case .few(let members):
            for lane in members.indices where Int(members[lane]) >= start { return Int(members[lane]) }
            return .max
        case .many(let bits):
            let shift = UInt64(start & 63)
            let rotated: UInt64 = (bits &>> shift) | (bits &<< (64 - shift))
            return start + rotated.trailingZeroBitCount
        }
    }
}
