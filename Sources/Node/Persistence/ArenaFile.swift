import CacheStore
import ClusterCore
import Glibc
import Reactor

/// An arena that is read through a descriptor: a previous process's memfd, or a saved store.
struct ArenaFile: ArenaReader {
    /// A range of the arena, and where it begins in the file.
    typealias Piece = (range: Range<Int>, fileOffset: Int)

    private let descriptor: Int32
    /// In ascending order. Nil for a memfd, which is the arena itself.
    private let pieces: [Piece]?

    init(memory descriptor: Int32) { (self.descriptor, pieces) = (descriptor, nil) }

    init(file descriptor: Int32, pieces: [Piece]) { (self.descriptor, self.pieces) = (descriptor, pieces) }

    func read(at offset: Int, into bytes: UnsafeMutableRawBufferPointer) throws(MalformedBytes) {
        let start = try fileOffset(of: offset..<(offset + bytes.count))
        var done = 0
        while done < bytes.count {
            let count = pread(descriptor, bytes.baseAddress?.advanced(by: done), bytes.count - done, start + done)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { throw MalformedBytes() }
            done += count
        }
    }

    /// A saved store stays whole, because a start that fails leaves it to the next one.
    func discard(_ range: Range<Int>) { if pieces == nil { MemoryFile.discard(range, of: descriptor) } }

    private func fileOffset(of range: Range<Int>) throws(MalformedBytes) -> Int {
        guard let pieces else { return range.lowerBound }
        var (low, high) = (0, pieces.count)
        while low < high {
            let middle = (low + high) / 2
            if pieces[middle].range.upperBound < range.upperBound { low = middle + 1 } else { high = middle }
        }
        guard low < pieces.count, pieces[low].range.lowerBound <= range.lowerBound else { throw MalformedBytes() }
        return pieces[low].fileOffset + range.lowerBound - pieces[low].range.lowerBound
    }
}
