/// XXH64 (Yann Collet), for data on disk. `KeyHash` is unsuitable, because certain inputs cancel all earlier bytes.
enum Checksum {
    private static let prime1: UInt64 = 0x9E37_79B1_85EB_CA87
    private static let prime2: UInt64 = 0xC2B2_AE3D_27D4_EB4F
    private static let prime3: UInt64 = 0x1656_67B1_9E37_79F9
    private static let prime4: UInt64 = 0x85EB_CA77_C2B2_AE63
    private static let prime5: UInt64 = 0x27D4_EB2F_1656_67C5

    static func of(_ bytes: UnsafeRawBufferPointer, seed: UInt64 = 0) -> UInt64 {
        var (sum, offset) = (seed &+ prime5, 0)
        func word(_ at: Int) -> UInt64 { bytes.loadUnaligned(fromByteOffset: offset &+ at, as: UInt64.self) }
        if bytes.count >= 32 {
            var (a, b, c, d) = (seed &+ prime1 &+ prime2, seed &+ prime2, seed, seed &- prime1)
            while bytes.count &- offset >= 32 {
                (a, b, c, d) = (round(a, word(0)), round(b, word(8)), round(c, word(16)), round(d, word(24)))
                offset &+= 32
            }
            sum = rotate(a, 1) &+ rotate(b, 7) &+ rotate(c, 12) &+ rotate(d, 18)
            sum = merge(merge(merge(merge(sum, a), b), c), d)
        }
        sum &+= UInt64(bytes.count)
        while bytes.count &- offset >= 8 {
            sum = rotate(sum ^ round(0, word(0)), 27) &* prime1 &+ prime4
            offset &+= 8
        }
        if bytes.count &- offset >= 4 {
            let half = UInt64(bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self))
            sum = rotate(sum ^ (half &* prime1), 23) &* prime2 &+ prime3
            offset &+= 4
        }
        for byte in bytes[offset...] { sum = rotate(sum ^ (UInt64(byte) &* prime5), 11) &* prime1 }
        sum = (sum ^ (sum &>> 33)) &* prime2
        sum = (sum ^ (sum &>> 29)) &* prime3
        return sum ^ (sum &>> 32)
    }

    @inline(__always)
    private static func rotate(_ value: UInt64, _ bits: UInt64) -> UInt64 { value &<< bits | value &>> (64 &- bits) }

    @inline(__always)
    private static func round(_ lane: UInt64, _ input: UInt64) -> UInt64 {
        rotate(lane &+ input &* prime2, 31) &* prime1
    }

    private static func merge(_ sum: UInt64, _ lane: UInt64) -> UInt64 { (sum ^ round(0, lane)) &* prime1 &+ prime4 }
}
