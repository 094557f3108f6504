import ClusterCore
import Glibc
import Testing

@testable import Reactor

@Suite struct FileReaderTests {
    enum Mode: CaseIterable {
        case aio
        case threads
        case buffered
    }

    private static let fileBytes = 1 << 20

    private static func byte(at offset: Int) -> UInt8 { UInt8(truncatingIfNeeded: offset % 251) }

    private let file: BlockFile
    private let loop: EventLoop

    init() throws {
        file = try Self.makeFile(wantsDirect: true)
        loop = try EventLoop()
    }

    private static func makeFile(wantsDirect: Bool) throws -> BlockFile {
        let path = "/tmp/henge-test-" + hexadecimal(UInt64.random(in: 0...UInt64.max))
        let file = BlockFile(open(path, O_RDWR | O_CREAT | O_EXCL, 0o600), path: path, wantsDirect: wantsDirect)
        unlink(path)
        let bytes = UnsafeMutableRawBufferPointer.allocate(byteCount: fileBytes, alignment: BlockFile.blockBytes)
        defer { bytes.deallocate() }
        for offset in bytes.indices { bytes[offset] = byte(at: offset) }
        try file.allocate(byteCount: fileBytes)
        try file.write(UnsafeRawBufferPointer(bytes), at: 0)
        return file
    }

    private func makeReader(_ mode: Mode) throws -> FileReader {
        let pool = try ReadPool(reading: mode == .buffered ? Self.makeFile(wantsDirect: false) : file)
        // Too small for all reads in flight.
        let reader = FileReader(pool: pool, waking: loop.waker, bufferBytes: 256 << 10)
        // The host may lack AIO, and the results must be the same.
        if mode != .threads { try? reader.startAIO() }
        return reader
    }

    /// Reads the ranges, and returns the error number of each; 0 if it had the right bytes.
    private func read(_ ranges: [Range<Int>], with reader: FileReader, step: () -> Void = {}) -> [Int32?] {
        var (results, next) = ([Int32?](repeating: nil, count: ranges.count), 0)
        loop.run {
            reader.takeCompletions { read in
                let (index, range) = (Int(read.id), ranges[Int(read.id)])
                #expect(results[index] == nil && (read.isFromPool || reader.hasContext))
                switch read.result {
                case .success(let bytes): results[index] = bytes.elementsEqual(range.lazy.map(Self.byte)) ? 0 : -1
                case .failure(let error): results[index] = error.code
                }
            }
            while reader.hasRoom, next < ranges.count {
                let range = ranges[next]
                reader.add(id: UInt64(next), offset: range.lowerBound, byteCount: range.count, now: loop.now.instant)
                next += 1
            }
            reader.submit()
            step()
            return reader.pendingCount == 0
        }
        return results
    }

    @Test(arguments: Mode.allCases)
    func `every read ends once, with exactly its bytes`(_ mode: Mode) throws {
        let seed = UInt64.random(in: 0...UInt64.max)
        var random = Xoshiro256(seed: seed)
        // More than the kernel's ring has entries.
        var ranges = (0..<1200).map { _ in
            let start = Int.random(in: 0..<Self.fileBytes, using: &random)
            return start..<min(start + Int.random(in: 1...700, using: &random), Self.fileBytes)
        }
        ranges += [0..<1, (Self.fileBytes - 1)..<Self.fileBytes, 5..<300_000]
        let reader = try makeReader(mode)
        #expect(mode == .aio || !reader.usesAIO)
        #expect(read(ranges, with: reader).allSatisfy { $0 == 0 }, "seed \(seed)")
    }

    @Test(arguments: Mode.allCases)
    func `a read beyond the end of the file fails, and the others do not`(_ mode: Mode) throws {
        let end = Self.fileBytes
        let results = read([(end - 10)..<(end + 10), 7..<99, (2 * end)..<(2 * end + 1)], with: try makeReader(mode))
        #expect(results == [ENODATA, 0, ENODATA])
    }

    @Test func `AIO stops only after its reads have ended, and the pool takes over`() throws {
        let reader = try makeReader(.aio)
        let (hadContext, ranges) = (reader.hasContext, (0..<400).map { ($0 * 999)..<($0 * 999 + 50) })
        var stopped = 0
        #expect(read(ranges, with: reader) { if reader.stopAIO() != nil { stopped += 1 } }.allSatisfy { $0 == 0 })
        #expect(stopped == (hadContext ? 1 : 0) && !reader.hasContext && !reader.usesAIO)
    }

    @Test func `buffers are aligned, do not overlap, and reuse the lowest addresses`() {
        var buffers = ReadBuffers(byteCount: 16 << 10)
        let taken = [100, 5000, 4096, 1].map { buffers.take(byteCount: $0) }
        let starts = taken.map { Int(bitPattern: $0.baseAddress) }
        #expect(starts.allSatisfy { $0 % BlockFile.blockBytes == 0 } && taken.map(\.count) == [100, 5000, 4096, 1])
        #expect(starts.prefix(3).map { $0 - starts[0] } == [0, 4096, 12_288])
        #expect(!(starts[0]..<(starts[0] + 16 << 10)).contains(starts[3]))
        for index in [3, 0, 1] { buffers.giveBack(taken[index]) }
        let joined = buffers.take(byteCount: 12_288)
        #expect(joined.baseAddress == taken[0].baseAddress)
    }
}
