import ClusterCore
import Testing

@testable import CacheStore

@Suite struct DiskFormatTests {
    /// The input and the seeds are those of xxHash's own sanity check; the sums are libxxhash's.
    @Test(
        arguments: [
            (0, 0xef46_db37_51d8_e999, 0xac75_fda2_929b_17ef), (1, 0xe934_a84a_db05_2768, 0x5014_6076_43a9_b4c3),
            (4, 0x9136_a0dc_a574_57ee, 0xcaab_286b_d8e9_fdb5), (14, 0x8282_dcc4_994e_35c8, 0xc3bd_6bf6_3deb_6df0),
            (32, 0x18b2_1649_2bb4_4b70, 0xb3f3_3bdf_93ad_e409), (222, 0xb641_ae8c_b691_c174, 0x20cb_8ab7_ae10_c14a),
        ] as [(Int, UInt64, UInt64)]
    )
    func `the checksum is XXH64`(count: Int, plain: UInt64, seeded: UInt64) {
        let prime: UInt64 = 2_654_435_761
        let bytes = sequence(first: prime) { $0 &* 11_400_714_785_074_694_797 }.prefix(count).map { UInt8($0 >> 56) }
        let sums = bytes.withUnsafeBytes { [Checksum.of($0), Checksum.of($0, seed: prime)] }
        #expect(sums == [plain, seeded])
    }

    private static let entries = [
        Entry(key: Array("a".utf8), value: Array("first".utf8), flags: 0xf1a6, version: 70 << 40, unique: 70 << 40),
        Entry(
            key: StoredKey.prefix(of: 5) + "b".utf8,
            value: Array("second".utf8),
            expiry: 2_000_000_000,
            version: 71 << 40,
            unique: 12,
            metaFlags: [.stale, .won]
        ),
    ]

    /// The nonzero bytes, by offset, of a format 1 file with those items. Never record them again: a change that fails
    /// this test needs a new format version in the header.
    private static let recorded: [(offset: Int, hex: String)] = [
        // The header.
        (0, "68656e67652d6469736b20310a01000000000000000200000000000000e3dca11f2df4ecbc080000"),
        (40, "0000000000004000000000000031ba79cb169eae34"),
        // The records.
        (4096, "51a79c59c5d6761da85b41bcc5eddbdb0000000000460000a6f100000500000040420f0100616669"),
        (4136, "727374000000000000000000000000000000000000000000e82ebbb2f4d16aa6e85b41bcc5eddbdb"),
        (4176, "0c00000000000000000000000600000040420f06030a05000000627365636f6e6400000000000000"),
        (4216, "0000000000000000"),
        // The entries of the summary.
        (16384, "bab819331de8f68d00000000004600000000000000000000000000004000000087d59a14f7a977e5"),
        (16424, "000000000047000000943577050000004000000040000000"),
        // The footer of the summary.
        (20400, "e3dca11f2df4ecbca84b41bcc5eddbdb010000000000000001ca9a3b000000000100000000000000"),
        (20440, "0700000000000000090000000000000002000000000000002d6c8c7cf12866bb1fcbf9570481937c"),
    ]

    private func makeStore() -> TieredStore {
        var settings = DiskConfiguration(regionCount: 8, regionBytes: 16 << 10, bufferBytes: 16 << 10)
        settings.itemBytesMin = 1
        return TieredStore(settings, segments: 16) { KeyHash.hash($0) }
    }

    private func recover(flipping bit: Int? = nil, into tier: TieredStore) -> DiskLabel? {
        tier.disk.file = Array(repeating: 0, count: tier.disk.file.count)
        for (offset, hex) in Self.recorded {
            let digits = hex.compactMap(\.hexDigitValue)
            for index in 0..<(digits.count / 2) {
                tier.disk.file[offset + index] = UInt8(digits[2 * index] << 4 | digits[2 * index + 1])
            }
        }
        if let bit { tier.disk.file[bit / 8] ^= 1 << (bit % 8) }
        return tier.crash()
    }

    @Test func `a recorded file opens`() {
        let tier = makeStore()
        #expect(recover(into: tier) == TieredStore.label && tier.diskStatistics.start == .recovered)
        #expect(Self.entries.map { tier.entry($0.key) } == Self.entries)
        #expect(tier.store.shard(of: 0).pointee.tenantShares.keys.sorted() == [5])
    }

    @Test func `a flipped bit in any word of the file loses an item, and changes none`() {
        let tier = makeStore()
        for (offset, hex) in Self.recorded {
            for byte in stride(from: offset, to: offset + hex.count / 2, by: 4) {
                _ = recover(flipping: 8 * byte + byte / 4 % 8, into: tier)
                let found = Self.entries.compactMap { tier.entry($0.key) }
                #expect(found.count < Self.entries.count && found.allSatisfy(Self.entries.contains), "byte \(byte)")
            }
        }
    }
}
