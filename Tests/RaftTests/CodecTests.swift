import ClusterCore
import Testing

@testable import Raft

@Suite struct `Bytes of the log` {
    private static let lists = VoterLists([RaftCourse.id(1), RaftCourse.id(2)], next: [RaftCourse.id(9)])
    private static let segment = LogSegment(
        previousIndex: 7,
        previousTerm: 3,
        entries: [
            LogEntry(term: 3, content: .leaderStart), LogEntry(term: 4, content: .command([1, 2, 3])),
            LogEntry(term: 4, content: .voters(lists)), LogEntry(term: 4, content: .voters(VoterLists([]))),
        ]
    )

    private static let messages: [RaftMessage] = [
        .voteRequest(VoteRequest(isPreVote: true, isHandoff: false, lastIndex: 5, lastTerm: 2)),
        .voteReply(isPreVote: false, isGranted: true), .append(segment, commitIndex: 6),
        .append(LogSegment(), commitIndex: 0), .appended(received: 9, stored: 8), .mismatch(hint: 4),
        .snapshot(SnapshotPart(index: 5, lastTerm: 2, voters: lists, offset: 70_000, bytes: [4, 5], isLast: true)),
        .snapshotReceived(index: 5, bytes: 70_002), .standForElection, .proposal([8, 9], isPassedOn: true),
    ].map { RaftMessage(term: 1 << 40, content: $0) }

    private static let writes = [
        LogWrite(), LogWrite(ballot: Ballot(term: 3)), LogWrite(ballot: Ballot(term: 3, vote: RaftCourse.id(2))),
        LogWrite(snapshot: LogSnapshot(index: 7, term: 3, voters: lists, state: [1, 2]), segment: segment),
    ]

    private func encoded(_ message: RaftMessage) -> [UInt8] {
        var buffer = ByteBuffer()
        message.encode(into: &buffer)
        return buffer.array()
    }

    private func encoded(_ write: LogWrite) -> [UInt8] {
        var buffer = ByteBuffer()
        write.encode(into: &buffer)
        return buffer.array()
    }

    private func message(_ bytes: [UInt8]) -> RaftMessage? {
        bytes.withUnsafeBytes { try? RaftMessage(decoding: $0) }
    }

    private func write(_ bytes: [UInt8]) -> LogWrite? {
        bytes.withUnsafeBytes { try? LogWrite(decoding: $0) }
    }

    @Test func `encodings round-trip, and truncated or extended ones are rejected`() {
        for sample in Self.messages {
            let bytes = encoded(sample)
            #expect(message(bytes) == sample)
            for count in bytes.indices where message(Array(bytes[..<count])) != nil {
                Issue.record("\(count) of \(bytes.count) bytes are read: \(sample)")
            }
            #expect(message(bytes + [0]) == nil)
        }
        for sample in Self.writes {
            let bytes = encoded(sample)
            #expect(write(bytes) == sample)
            for count in bytes.indices where write(Array(bytes[..<count])) != nil {
                Issue.record("\(count) of \(bytes.count) bytes are read: \(sample)")
            }
            #expect(write(bytes + [0]) == nil)
        }
    }

    @Test func `the byte layout is unchanged`() {
        #expect(encoded(Self.messages[1]) == [2, 0, 0, 0, 0, 0, 1, 0, 0, 0, 1])
        #expect(encoded(Self.writes[1]) == [1, 3, 0, 0, 0, 0, 0, 0, 0, 0])
    }

    /// Mutated bytes decode to an error or to another message, and no message crashes the node.
    @Test func `mutated bytes cause no crash`() {
        var random = Xoshiro256(seed: 5)
        var nodes = [RaftCourse(), RaftCourse.leading(), RaftCourse(StoredLog())]
        var readCount = 0
        for round in 0..<4000 {
            var bytes = encoded(Self.messages[round % Self.messages.count])
            for _ in 0..<Int.random(in: 1...3, using: &random) {
                let place = Int.random(in: bytes.indices, using: &random)
                bytes[place] =
                    [0, 1, 2, 3, 255, UInt8.random(in: 0...255, using: &random)]
                    .randomElement(using: &random) ?? 0
            }
            _ = write(Array(bytes.dropFirst(8)))
            guard var message = message(bytes) else { continue }
            readCount += 1
            #expect(self.message(encoded(message)) == message)
            for index in nodes.indices {
                if Bool.random(using: &random) { message.term = nodes[index].raft.term }
                let sender = UInt64.random(in: 1...4, using: &random)
                _ = nodes[index].receive(message.content, term: message.term, from: sender)
                if Bool.random(using: &random) { _ = nodes[index].stored() }
                if round % 20 == 0 { _ = nodes[index].wait(100) }
            }
        }
        #expect(readCount > 500)
    }
}
