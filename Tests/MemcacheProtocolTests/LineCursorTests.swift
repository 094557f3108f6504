import ClusterCore
import Testing

@testable import MemcacheProtocol

@Suite struct LineCursorTests {
    /// Bytes that a word-at-a-time search could mistake for a space: its neighbours, and high-bit variants.
    private static let bytes: [UInt8] = [0x20, 0x20, 0x1f, 0x21, 0x00, 0x01, 0x61, 0xa0, 0xa1, 0xff]

    @Test func `tokens are what stands between spaces, wherever the line ends within the bytes`() {
        let seed: UInt64 = 0x5eed_0011
        var random = Xoshiro256(seed: seed)
        for _ in 0..<20_000 {
            let line = (0..<Int.random(in: 0...40, using: &random)).map { _ in Self.bytes.randomElement(using: &random)!
            }
            let end = Int.random(in: 0...line.count, using: &random)
            let expected = line[..<end].split(separator: 0x20).map { Array($0) }
            let found = line.withUnsafeBytes { line in
                var cursor = LineCursor(line, from: 0, to: end)
                var tokens: [[UInt8]] = []
                while let token = cursor.next() { tokens.append(Array(cursor.bytes(of: token))) }
                return tokens
            }
            #expect(found == expected, "seed \(seed), \(line) up to \(end)")
        }
    }
}
