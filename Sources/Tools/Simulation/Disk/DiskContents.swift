import CacheStore
import ClusterCore

/// The bytes of the disk tier's file: as reads see them, and as they are without power. A backup or a clone is a copy.
struct DiskContents {
    static let sectorBytes = 512

    private(set) var bytes: [UInt8]
    private var synced: [UInt8]
    /// Oldest first.
    private var unsynced: [(offset: Int, bytes: [UInt8])] = []
    /// Whether a write has ever been lost, torn, misplaced or corrupted.
    var isDamaged = false

    init(byteCount: Int) {
        bytes = [UInt8](repeating: 0, count: byteCount)
        synced = bytes
    }

    mutating func write(_ new: [UInt8], at offset: Int) {
        bytes.replaceSubrange(offset..<(offset + new.count), with: new)
        unsynced.append((offset, new))
    }

    mutating func sync() {
        for (offset, new) in exchange(&unsynced, with: []) {
            synced.replaceSubrange(offset..<(offset + new.count), with: new)
        }
    }

    /// Each unsynced write is dropped, kept, or kept in some of its sectors.
    mutating func losePower(using random: inout Xoshiro256) {
        for (offset, new) in exchange(&unsynced, with: []) {
            let halves = Int.random(in: 0...2, using: &random)
            for start in stride(from: 0, to: new.count, by: Self.sectorBytes)
            where Int.random(in: 0..<2, using: &random) < halves {
                let sector = new[start...].prefix(Self.sectorBytes)
                synced.replaceSubrange((offset + start)..<(offset + start + sector.count), with: sector)
            }
        }
        bytes = synced
    }
}
