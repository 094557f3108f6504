// The log as a file: records one after the other, each a `LogWrite` with a checksum. What all records add up to is what
// the disk holds. A write with a snapshot begins a new file, which takes the place of the old one.
//
//   "henge-log 1\n" │ mark │ length │ checksum │ write │ mark │ length │ …
//                     4      4        8          length
//
// A crash may tear the last record. No reply depended on it, so it is truncated. An unreadable record *before* others
// is corruption: the node's earlier votes and acknowledgements are unknown, so it must not vote with that file. A
// higher header version, or an intact record that does not decode, means that a newer program wrote it.

import ClusterCore

package struct LogJournal: Sendable {
    /// The file operation that stores a write.
    package enum Step: Hashable, Sendable {
        case append([UInt8])
        /// The new file, to be put in the old one's place as a whole.
        case replace([UInt8])
    }

    /// Why a file cannot be used. Offsets are in bytes, and name the start of the record.
    package enum Unreadable: Error, Hashable {
        case damaged(offset: Int)
        case newerVersion(Int)
        /// The record's checksum is right, but its contents do not decode.
        case unknownRecord(offset: Int)
    }

    /// The version in the header of the files that this program reads and writes.
    package static let version = 1
    private static let headerPrefix = "henge-log "
    private static let header = Array("\(headerPrefix)\(version)\n".utf8)
    private static let mark: UInt32 = 0x1e0d_109e
    private static let frameBytes = 16

    /// What the disk holds.
    package private(set) var stored: StoredLog
    /// The length of the file, in bytes. What is beyond was torn and must be cut off before anything is appended.
    package private(set) var length: Int

    /// Starts a journal that contains only `stored`.
    package init(_ stored: StoredLog) {
        self.stored = stored
        length = 0
        length = whole().count
    }

    /// Reads a file.
    package init(decoding bytes: UnsafeRawBufferPointer) throws(Unreadable) {
        let header = Self.header
        guard bytes.count >= header.count, bytes.prefix(header.count).elementsEqual(header) else {
            if let found = Self.version(inHeaderOf: bytes), found > Self.version { throw .newerVersion(found) }
            throw .damaged(offset: 0)
        }
        stored = StoredLog()
        length = header.count
        while let write = try Self.record(in: bytes, at: length) {
            stored.apply(write.write)
            length = write.end
        }
        if length < bytes.count {
            for later in (length + 1)..<bytes.count where try Self.record(in: bytes, at: later) != nil {
                throw .damaged(offset: length)
            }
        }
    }

    private static func version(inHeaderOf bytes: UnsafeRawBufferPointer) -> Int? {
        guard bytes.starts(with: headerPrefix.utf8), let end = bytes.firstIndex(of: UInt8(ascii: "\n")) else {
            return nil
        }
        return Int(String(decoding: bytes[headerPrefix.utf8.count..<end], as: UTF8.self))
    }

    /// The content of the whole file, compacted.
    package func whole() -> [UInt8] {
        var write = LogWrite()
        write.ballot = stored.ballot
        write.snapshot = stored.snapshot
        if !stored.segment.entries.isEmpty { write.segment = stored.segment }
        return Self.header + Self.record(write, at: Self.header.count)
    }

    /// Records a write, and returns the file operation that stores it.
    package mutating func take(_ write: LogWrite) -> Step {
        stored.apply(write)
        if write.snapshot != nil {
            let file = whole()
            length = file.count
            return .replace(file)
        }
        let record = Self.record(write, at: length)
        length += record.count
        return .append(record)
    }

    /// The checksum includes the offset, so that a record is invalid at any other position.
    private static func checksum(_ bytes: UnsafeRawBufferPointer, at offset: Int) -> UInt64 {
        KeyHash.hash(bytes, seed: KeyHash.mix(UInt64(offset)))
    }

    private static func record(_ write: LogWrite, at offset: Int) -> [UInt8] {
        var body = ByteBuffer()
        write.encode(into: &body)
        var buffer = ByteBuffer(capacity: body.count + frameBytes)
        buffer.appendInteger(mark)
        buffer.appendInteger(UInt32(body.count))
        buffer.appendInteger(checksum(body.bytes, at: offset))
        buffer.append(body.bytes)
        return buffer.array()
    }

    /// Nil if no intact record starts at the offset.
    private static func record(
        in bytes: UnsafeRawBufferPointer,
        at offset: Int
    ) throws(Unreadable) -> (write: LogWrite, end: Int)? {
        var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes[offset...]))
        guard let mark = try? reader.integer(UInt32.self), mark == Self.mark,
            let length = try? reader.integer(UInt32.self), let sum = try? reader.integer(UInt64.self),
            let body = try? reader.bytes(Int(length)), checksum(body, at: offset) == sum
        else { return nil }
        guard let write = try? LogWrite(decoding: body) else { throw .unknownRecord(offset: offset) }
        return (write, offset + frameBytes + body.count)
    }
}
