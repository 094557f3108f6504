import ClusterCore
import Testing

@testable import Raft

@Suite struct `The log's file` {
    private static func entry(_ byte: UInt8) -> LogEntry { LogEntry(term: 2, content: .command([byte, byte])) }

    private static let writes: [LogWrite] = {
        let voters = VoterLists([NodeID(high: 0, low: 1)])
        let snapshot = LogSnapshot(index: 3, term: 2, voters: voters, state: [1, 2, 3])
        return [
            LogWrite(ballot: Ballot(term: 2, vote: NodeID(high: 0, low: 7))),
            LogWrite(segment: LogSegment(previousIndex: 1, previousTerm: 1, entries: [entry(1), entry(2), entry(3)])),
            LogWrite(segment: LogSegment(previousIndex: 3, previousTerm: 2, entries: [entry(4)])),
            LogWrite(snapshot: snapshot),
            LogWrite(
                ballot: Ballot(term: 3),
                segment: LogSegment(previousIndex: 4, previousTerm: 2, entries: [entry(5)])
            ),
        ]
    }()

    private static func read(_ bytes: [UInt8]) -> Result<LogJournal, LogJournal.Unreadable> {
        bytes.withUnsafeBytes { bytes in
            do throws(LogJournal.Unreadable) {
                return .success(try LogJournal(decoding: bytes))
            } catch {
                return .failure(error)
            }
        }
    }

    /// The file after each write.
    private static func files() -> [(bytes: [UInt8], stored: StoredLog)] {
        var journal = LogJournal(RaftCourse.founding(1...3))
        var file = journal.whole()
        var result = [(file, journal.stored)]
        for write in writes {
            switch journal.take(write) {
            case .append(let bytes): file += bytes
            case .replace(let bytes): file = bytes
            }
            #expect(journal.length == file.count)
            result.append((file, journal.stored))
        }
        return result
    }

    @Test func `what was written is read, and a torn end is cut off`() throws {
        var previous: (bytes: [UInt8], stored: StoredLog)?
        for (bytes, stored) in Self.files() {
            let read = try Self.read(bytes).get()
            #expect(read.stored == stored && read.length == bytes.count)
            if let previous, bytes.starts(with: previous.bytes) {
                for length in previous.bytes.count..<bytes.count {
                    let torn = try Self.read(Array(bytes.prefix(length)) + Array(repeating: 0xee, count: 9)).get()
                    #expect(torn.stored == previous.stored && torn.length == previous.bytes.count, "\(length) bytes")
                }
            }
            previous = (bytes, stored)
        }
    }

    @Test(arguments: [
        ("henge-log 2\n", LogJournal.Unreadable.newerVersion(2)), ("henge-log 10\nrest", .newerVersion(10)),
        ("henge-log 0\n", .damaged(offset: 0)), ("henge-log 2", .damaged(offset: 0)),
        ("henge-log x\n", .damaged(offset: 0)), ("", .damaged(offset: 0)),
    ])
    func `only a higher version in the header is a newer format`(_ file: String, _ error: LogJournal.Unreadable) {
        #expect(throws: error) { try Self.read(Array(file.utf8)).get() }
    }

    @Test func `an intact last record that does not decode is not cut off`() {
        let file = Self.files()[2].bytes
        let body: [UInt8] = [0x80, 1, 2]
        var record = ByteBuffer()
        record.appendInteger(UInt32(0x1e0d_109e))
        record.appendInteger(UInt32(body.count))
        record.appendInteger(KeyHash.hash(body, seed: KeyHash.mix(UInt64(file.count))))
        record.append(body)
        #expect(throws: LogJournal.Unreadable.unknownRecord(offset: file.count)) {
            try Self.read(file + record.array()).get()
        }
    }

    @Test func `damage before the last record is reported`() {
        let file = Self.files()[3].bytes
        let last = Self.files()[2].bytes.count
        for index in 0..<last {
            var damaged = file
            damaged[index] ^= 0x10
            guard case .failure(.damaged) = Self.read(damaged) else {
                Issue.record("damage at \(index) is not seen")
                return
            }
        }
    }
}
