import ClusterCore

@testable import CacheStore

/// A file in memory, and the shell's writer. A write begins and ends when the test says so.
final class TestDisk: DiskHost, @unchecked Sendable {
    enum Fate {
        case written
        /// The writer gets an error.
        case failed
        /// These three are reported as written.
        case lost
        case torn
        case misplaced(offset: Int)
    }

    var file: [UInt8]
    /// As in the shell, the writer sleeps once it finds nothing to do.
    private(set) var isWriterAwake = false
    private var isLocked = false
    /// The write in flight, what its memory held when it began, and what the file held.
    private var flight: (write: DiskWrite, bytes: [UInt8], before: [UInt8])?

    init(byteCount: Int) { file = Array(repeating: 0, count: byteCount) }

    func lock() { precondition(!exchange(&isLocked, with: true), "the lock is taken twice") }
    func unlock() { isLocked = false }
    func wakeWriter() { isWriterAwake = true }
    func wakeReplication() {}

    func read(at offset: Int, into bytes: UnsafeMutableRawBufferPointer) -> Bool {
        Self.requireBlocks(offset, UnsafeRawBufferPointer(bytes))
        guard let read = read(offset..<(offset + bytes.count)) else { return false }
        read.withUnsafeBytes { bytes.copyMemory(from: $0) }
        return true
    }

    /// Nil beyond the end of the file.
    func read(_ range: Range<Int>) -> [UInt8]? { range.upperBound <= file.count ? Array(file[range]) : nil }

    private static func requireBlocks(_ offset: Int, _ bytes: UnsafeRawBufferPointer) {
        let numbers = [offset, bytes.count, Int(bitPattern: bytes.baseAddress)]
        precondition(numbers.allSatisfy { $0 % DiskConfiguration.blockBytes == 0 }, "\(numbers) are not aligned")
    }

    /// Begins a write, or ends the one in flight. Returns false if there is none.
    @discardableResult
    func advanceWriter(of log: DiskLog, _ fate: Fate = .written, now: Now) -> Bool {
        guard let (write, bytes, before) = flight.take() else {
            guard isWriterAwake, let write = log.takeWrite() else {
                isWriterAwake = false
                return false
            }
            Self.requireBlocks(write.offset, write.bytes)
            flight = (write, Array(write.bytes), Array(file[write.offset..<(write.offset + write.bytes.count)]))
            // Nothing may depend on blocks that are being written.
            store(Array(repeating: 0xee, count: write.bytes.count), at: write.offset)
            return true
        }
        precondition(Array(write.bytes) == bytes, "the bytes of a write have changed in flight")
        var isDone = true
        switch fate {
        case .written: store(bytes, at: write.offset)
        case .failed: isDone = false
        case .lost: store(before, at: write.offset)
        case .torn: store(Array(bytes.prefix(bytes.count / 2)), at: write.offset)
        case .misplaced(let offset):
            store(before, at: write.offset)
            store(bytes, at: min(offset, file.count - bytes.count))
        }
        log.finishWrite(isDone: isDone, now: now.instant)
        return true
    }

    /// The process ends, in the middle of a write if there is one.
    func stopWriter() { (flight, isWriterAwake) = (nil, false) }

    private func store(_ bytes: [UInt8], at offset: Int) {
        file.withUnsafeMutableBytes { file in
            bytes.withUnsafeBytes { UnsafeMutableRawBufferPointer(rebasing: file[offset...]).copyMemory(from: $0) }
        }
    }
}
