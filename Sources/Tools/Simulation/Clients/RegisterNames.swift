import ClusterCore

/// The keys of the registers: `r0`, `r1` and so on. The first ones can be given longer names, of which two share a hash.
struct RegisterNames {
    /// As in `KeyHash`.
    private static let secrets: (UInt64, UInt64) = (0xa076_1d64_78bd_642f, 0xe703_7ed1_a0b4_28db)

    private let colliding: [String]

    init(collidingPairs: Int) {
        colliding = (0..<(2 * collidingPairs)).map(Self.collidingName)
        let hashes = Set(colliding.map { KeyHash.hash(Array($0.utf8)) })
        precondition(hashes.count == collidingPairs, "\(collidingPairs) pairs of keys have \(hashes.count) hashes")
    }

    subscript(key: Int) -> String { key < colliding.count ? colliding[key] : "r\(key)" }

    /// - Parameter name: the short name, which the history uses.
    func collides(_ name: String) -> Bool { name.first == "r" && Int(name.dropFirst()) ?? .max < colliding.count }

    /// The hash's state becomes zero at a block that ends with that state, so only the bytes after it count. This
    /// searches a first block after which the state is printable.
    private static func collidingName(_ key: Int) -> String {
        func bytes(_ word: UInt64) -> [UInt8] { withUnsafeBytes(of: word.littleEndian) { Array($0) } }
        let start = Array(("r\(key)" + String(repeating: "_", count: 8)).utf8.prefix(8))
        let first = start.withUnsafeBytes { UInt64(littleEndian: $0.loadUnaligned(as: UInt64.self)) }
        var random = Xoshiro256(seed: UInt64(key))
        while true {
            let letters = random.next() & 0x0707_0707_0707_0707 | 0x6868_6868_6868_6868
            let state = KeyHash.fold(first ^ secrets.1, letters ^ KeyHash.seed ^ secrets.0)
            guard state & 0x8080_8080_8080_8080 == 0, bytes(state).allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
                continue
            }
            return String(decoding: start + bytes(letters) + start + bytes(state), as: UTF8.self)
                + "collision\(key / 2)"
        }
    }
}
