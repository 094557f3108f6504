import CacheStore
import ClusterCore

/// What a disk does wrong for a while.
package enum DiskFault: String, CaseIterable, Sendable {
    /// No read or write completes.
    case stall
    /// Each write takes a tenth of a second. That must slow the writers and lose nothing.
    case slowWrites
    case readErrors
    /// Every write fails, perhaps after a part of it has reached the file.
    case writeErrors
    /// These four report success.
    case lostWrites, tornWrites, misplacedWrites, corruptWrites
}

/// A machine's disk with the file of the disk tier. It outlives the machine's processes.
final class SimulatedDisk {
    private static let latencyNanoseconds: UInt64 = 50_000

    var contents: DiskContents
    var backup: DiskContents?
    /// A fault that spares some reads or writes affects one in so many.
    var faultOneIn = 2
    /// Whether it has refused an item while its file was crowded.
    var hasOverflowed = false
    /// When the last read error, write error or stall ends or has ended; nil if there was none.
    private var troubleUntil: UInt64?

    private let load: DiskLoad
    /// Not the world's, so that runs without the tier keep their traces.
    private var random: Xoshiro256
    /// When each fault ends. Looked up only.
    private var faults: [DiskFault: UInt64] = [:]

    init(_ load: DiskLoad, seed: UInt64) {
        self.load = load
        contents = DiskContents(byteCount: load.configuration.fileBytes)
        random = Xoshiro256(seed: seed)
    }

    func newSeed() -> UInt64 { random.next() }

    // MARK: - Faults

    var hasHadFault: Bool { contents.isDamaged || troubleUntil != nil }

    /// Whether it may have held up or failed a request since then. A failed write is repeated a second later.
    func hasTrouble(since start: UInt64) -> Bool { troubleUntil.map { $0 + 1_100_000_000 > start } ?? false }

    func begin(_ fault: DiskFault, at time: UInt64, until end: UInt64) {
        faults[fault] = max(faults[fault] ?? 0, end)
        if [.stall, .readErrors, .writeErrors].contains(fault) { troubleUntil = max(troubleUntil ?? 0, end) }
    }

    func end(_ fault: DiskFault) { faults[fault] = nil }

    /// When the present stall ends; nil if there is none.
    func stallEnd(at time: UInt64) -> UInt64? { faults[.stall].flatMap { $0 > time ? $0 : nil } }

    func losePower() { contents.losePower(using: &random) }

    func has(_ fault: DiskFault, at time: UInt64) -> Bool { faults[fault] ?? 0 > time }

    private func strikes(_ fault: DiskFault, at time: UInt64) -> Bool {
        has(fault, at: time) && Int.random(in: 0..<faultOneIn, using: &random) == 0
    }

    // MARK: - Times

    /// Each read has a delay of its own, so they complete in any order.
    func readNanoseconds(byteCount: Int) -> UInt64 {
        let longest = load.delayMillisecondsMax * 1_000_000
        let limit = Int.random(in: 0..<4, using: &random) == 0 ? longest : longest / 16
        return UInt64.random(in: 0...limit, using: &random) + transferNanoseconds(byteCount)
    }

    func writeNanoseconds(byteCount: Int, syncsFirst: Bool, time: UInt64) -> UInt64 {
        if has(.slowWrites, at: time) { return 100_000_000 + transferNanoseconds(byteCount) }
        let isSlowSync = syncsFirst && Int.random(in: 0..<50, using: &random) == 0
        return UInt64.random(in: 0...(isSlowSync ? 40_000_000 : 1_000_000), using: &random)
            + transferNanoseconds(byteCount)
    }

    /// How long after a stall an operation completes.
    func resumeNanoseconds() -> UInt64 { UInt64.random(in: 0...1_000_000, using: &random) }

    private func transferNanoseconds(_ byteCount: Int) -> UInt64 {
        Self.latencyNanoseconds + UInt64(byteCount) * 1_000_000_000 / UInt64(load.bytesPerSecond)
    }

    // MARK: - Reads and writes

    /// Nil after an error or beyond the end of the file.
    func read(at offset: Int, byteCount: Int, time: UInt64) -> [UInt8]? {
        guard offset + byteCount <= contents.bytes.count, !strikes(.readErrors, at: time) else { return nil }
        return Array(contents.bytes[offset..<(offset + byteCount)])
    }

    /// Returns whether it reports success.
    func write(_ bytes: [UInt8], at offset: Int, syncsFirst: Bool, time: UInt64) -> Bool {
        if has(.writeErrors, at: time) {
            contents.write(tear(bytes), at: offset)
            return false
        }
        if syncsFirst { contents.sync() }
        var (bytes, offset, isDamaged) = (bytes, offset, true)
        if strikes(.lostWrites, at: time) {
            bytes = []
        } else if strikes(.tornWrites, at: time) {
            bytes = tear(bytes)
        } else if strikes(.misplacedWrites, at: time) {
            offset = misplace(offset, byteCount: bytes.count)
        } else if strikes(.corruptWrites, at: time) {
            for _ in 0..<Int.random(in: 1...8, using: &random) {
                bytes[Int.random(in: bytes.indices, using: &random)] ^= 1 << UInt8.random(in: 0..<8, using: &random)
            }
        } else {
            isDamaged = false
        }
        if isDamaged { contents.isDamaged = true }
        contents.write(bytes, at: offset)
        return true
    }

    /// A write whose process has ended may have reached the disk.
    func abandon(_ bytes: [UInt8], at offset: Int, syncsFirst: Bool, time: UInt64) {
        if Bool.random(using: &random) { _ = write(bytes, at: offset, syncsFirst: syncsFirst, time: time) }
    }

    private func tear(_ bytes: [UInt8]) -> [UInt8] {
        let sectors = Int.random(in: 0..<(bytes.count / DiskContents.sectorBytes), using: &random)
        return Array(bytes.prefix(sectors * DiskContents.sectorBytes))
    }

    /// Half of the time the same place in another region, where records and summaries look most plausible.
    private func misplace(_ offset: Int, byteCount: Int) -> Int {
        let step = Bool.random(using: &random) ? load.regionBytes : DiskConfiguration.blockBytes
        let first = offset % step
        return first + step * Int.random(in: 0...((contents.bytes.count - byteCount - first) / step), using: &random)
    }
}
