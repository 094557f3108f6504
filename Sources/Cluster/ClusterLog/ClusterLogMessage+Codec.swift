package import ClusterCore
import Raft
import SliceTable

extension ClusterLogMessage {
    package func encode(into buffer: inout ByteBuffer) {
        buffer.appendInteger(branch)
        content.encode(into: &buffer)
    }

    /// Reads a message; all bytes must belong to it.
    package init(decoding bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        branch = try reader.integer()
        content = try ClusterLogContent(decoding: try reader.bytes(reader.remaining))
    }
}

extension ClusterLogContent {
    private enum Kind: UInt8 {
        case raft = 1
        case ping
        case pong
        case silences
        case pull
        case voters
        case entries
        case snapshot
        case lonely
        case inquiry
        case lineage
    }

    private var kind: Kind {
        switch self {
        case .raft: .raft
        case .ping: .ping
        case .pong: .pong
        case .silences: .silences
        case .pull: .pull
        case .voters: .voters
        case .entries: .entries
        case .snapshot: .snapshot
        case .lonely: .lonely
        case .inquiry: .inquiry
        case .lineage: .lineage
        }
    }

    /// Appends the content: its kind, and what the kind needs.
    fileprivate func encode(into buffer: inout ByteBuffer) {
        buffer.append(kind.rawValue)
        switch self {
        case .raft(let message): message.encode(into: &buffer)
        case .ping(let number, let isVoting, let isStranded):
            buffer.appendInteger(number)
            buffer.appendFlag(isVoting)
            buffer.appendFlag(isStranded)
        case .pong(let pong):
            buffer.appendInteger(pong.number)
            buffer.appendVoterLists(pong.voters)
            buffer.appendFlag(pong.leader != nil)
            if let leader = pong.leader { buffer.append(leader) }
        case .silences(let report):
            buffer.appendInteger(report.term)
            for silence in report.silences {
                buffer.append(silence.nodeGeneration)
                buffer.appendInteger(silence.milliseconds)
                buffer.appendFlag(silence.isEnding)
            }
        case .pull(let index, let snapshotIndex, let snapshotBytes):
            buffer.appendInteger(index)
            buffer.appendInteger(snapshotIndex)
            buffer.appendInteger(snapshotBytes)
        case .voters(let voters): buffer.appendVoterList(voters)
        case .entries(let segment): buffer.appendLogSegment(segment)
        case .snapshot(let part): buffer.appendSnapshotPart(part)
        case .lonely(let index), .inquiry(let index): buffer.appendInteger(index)
        case .lineage(let lineage):
            buffer.appendInteger(lineage.number)
            buffer.appendFlag(lineage.isLed)
            buffer.appendFlag(lineage.weight != nil)
            if let weight = lineage.weight { buffer.appendInteger(weight) }
            buffer.append(lineage.branches)
        }
    }

    fileprivate init(decoding bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        guard let kind = Kind(rawValue: try reader.integer()) else { throw MalformedBytes() }
        switch kind {
        case .raft:
            self = .raft(try RaftMessage(decoding: try reader.bytes(reader.remaining)))
        case .ping:
            let number: UInt64 = try reader.integer()
            let isVoting = try reader.flag()
            self = .ping(number: number, isVoting: isVoting, isStranded: try reader.flag())
        case .pong:
            let number: UInt64 = try reader.integer()
            let voters = try reader.voterLists()
            self = .pong(
                LeasePong(number: number, voters: voters, leader: try reader.flag() ? try reader.nodeID() : nil)
            )
        case .silences:
            var report = SilenceReport(term: try reader.counted(), silences: [])
            while reader.remaining > 0 {
                let nodeGeneration = try reader.nodeGeneration()
                let milliseconds: UInt32 = try reader.integer()
                report.silences.append(
                    .init(nodeGeneration: nodeGeneration, milliseconds: milliseconds, isEnding: try reader.flag())
                )
            }
            self = .silences(report)
        case .pull:
            let index = try reader.counted()
            let snapshotIndex = try reader.counted()
            self = .pull(after: index, snapshotIndex: snapshotIndex, snapshotBytes: try reader.counted())
        case .voters: self = .voters(try reader.voterList())
        case .entries: self = .entries(try reader.logSegment())
        case .snapshot: self = .snapshot(try reader.snapshotPart())
        case .lonely: self = .lonely(appliedIndex: try reader.integer())
        case .inquiry: self = .inquiry(try reader.integer())
        case .lineage:
            let number: UInt64 = try reader.integer()
            let isLed = try reader.flag()
            let weight: UInt32? = try reader.flag() ? try reader.integer() : nil
            self = .lineage(Lineage(number: number, branches: try reader.branchList(), isLed: isLed, weight: weight))
        }
        guard reader.remaining == 0 else { throw MalformedBytes() }
    }
}
