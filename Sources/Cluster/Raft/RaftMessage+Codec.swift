package import ClusterCore

extension RaftMessage {
    private enum Kind: UInt8 {
        case voteRequest = 1
        case voteReply
        case append
        case appended
        case mismatch
        case snapshot
        case snapshotReceived
        case standForElection
        case proposal
    }

    private var kind: Kind {
        switch content {
        case .voteRequest: .voteRequest
        case .voteReply: .voteReply
        case .append: .append
        case .appended: .appended
        case .mismatch: .mismatch
        case .snapshot: .snapshot
        case .snapshotReceived: .snapshotReceived
        case .standForElection: .standForElection
        case .proposal: .proposal
        }
    }

    /// Appends the message: its kind, the sender's term, and what the kind needs.
    package func encode(into buffer: inout ByteBuffer) {
        buffer.append(kind.rawValue)
        buffer.appendInteger(term)
        switch content {
        case .voteRequest(let request):
            buffer.appendFlag(request.isPreVote)
            buffer.appendFlag(request.isHandoff)
            buffer.appendInteger(request.lastIndex)
            buffer.appendInteger(request.lastTerm)
        case .voteReply(let isPreVote, let isGranted):
            buffer.appendFlag(isPreVote)
            buffer.appendFlag(isGranted)
        case .append(let segment, let commitIndex):
            buffer.appendInteger(commitIndex)
            buffer.appendLogSegment(segment)
        case .appended(let received, let stored):
            buffer.appendInteger(received)
            buffer.appendInteger(stored)
        case .mismatch(let hint): buffer.appendInteger(hint)
        case .snapshot(let part): buffer.appendSnapshotPart(part)
        case .snapshotReceived(let index, let bytes):
            buffer.appendInteger(index)
            buffer.appendInteger(bytes)
        case .standForElection: break
        case .proposal(let command, let isPassedOn):
            buffer.appendFlag(isPassedOn)
            buffer.appendLongBytes(command)
        }
    }

    /// Reads a message; all bytes must belong to it.
    package init(decoding bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        guard let kind = Kind(rawValue: try reader.integer()) else { throw MalformedBytes() }
        let term = try reader.counted()
        self.init(term: term, content: try Self.content(kind, &reader))
        guard reader.remaining == 0 else { throw MalformedBytes() }
    }

    private static func content(_ kind: Kind, _ reader: inout ByteReader) throws(MalformedBytes) -> Content {
        switch kind {
        case .voteRequest:
            let isPreVote = try reader.flag()
            let isHandoff = try reader.flag()
            let index = try reader.counted()
            let term = try reader.counted()
            return .voteRequest(
                VoteRequest(isPreVote: isPreVote, isHandoff: isHandoff, lastIndex: index, lastTerm: term)
            )
        case .voteReply:
            let isPreVote = try reader.flag()
            return .voteReply(isPreVote: isPreVote, isGranted: try reader.flag())
        case .append:
            let commitIndex = try reader.counted()
            return .append(try reader.logSegment(), commitIndex: commitIndex)
        case .appended:
            let received = try reader.counted()
            return .appended(received: received, stored: try reader.counted())
        case .mismatch: return .mismatch(hint: try reader.counted())
        case .snapshot: return .snapshot(try reader.snapshotPart())
        case .snapshotReceived:
            let index = try reader.counted()
            return .snapshotReceived(index: index, bytes: try reader.counted())
        case .standForElection: return .standForElection
        case .proposal:
            let isPassedOn = try reader.flag()
            return .proposal(try reader.longBytes(), isPassedOn: isPassedOn)
        }
    }
}
