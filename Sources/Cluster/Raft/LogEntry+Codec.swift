package import ClusterCore

// The wire and disk format of log entries. Integers are little-endian. The decoder checks every length before it is
// used, and throws if it does not fit. The transport adds framing, checksums and encryption.

/// The largest valid index or term. It leaves enough headroom that increments cannot overflow.
let countedMax = UInt64.max >> 2

extension ByteReader {
    /// An index or a term.
    package mutating func counted() throws(MalformedBytes) -> UInt64 {
        let value: UInt64 = try integer()
        guard value <= countedMax else { throw MalformedBytes() }
        return value
    }

    /// Reads an element count, and checks that the remaining input has `size` bytes for each element.
    mutating func count(ofBytes size: Int) throws(MalformedBytes) -> Int {
        let count = Int(try integer(UInt32.self))
        guard count <= remaining / size else { throw MalformedBytes() }
        return count
    }

    mutating func longBytes() throws(MalformedBytes) -> [UInt8] {
        let count = try count(ofBytes: 1)
        return Array(try bytes(count))
    }

    package mutating func flag() throws(MalformedBytes) -> Bool {
        let value: UInt8 = try integer()
        guard value < 2 else { throw MalformedBytes() }
        return value == 1
    }

    package mutating func voterList() throws(MalformedBytes) -> [NodeID] {
        var result: [NodeID] = []
        for _ in 0..<(try count(ofBytes: 16)) { result.append(try nodeID()) }
        return result
    }

    package mutating func voterLists() throws(MalformedBytes) -> VoterLists {
        let current = try voterList()
        return VoterLists(current, next: try flag() ? try voterList() : nil)
    }

    mutating func logEntry() throws(MalformedBytes) -> LogEntry {
        let term = try counted()
        switch try integer(UInt8.self) {
        case 0: return LogEntry(term: term, content: .leaderStart)
        case 1: return LogEntry(term: term, content: .command(try longBytes()))
        case 2: return LogEntry(term: term, content: .voters(try voterLists()))
        default: throw MalformedBytes()
        }
    }

    package mutating func logSegment() throws(MalformedBytes) -> LogSegment {
        var segment = LogSegment(previousIndex: try counted(), previousTerm: try counted())
        for _ in 0..<(try count(ofBytes: 9)) { segment.entries.append(try logEntry()) }
        return segment
    }

    package mutating func snapshotPart() throws(MalformedBytes) -> SnapshotPart {
        let index = try counted()
        let lastTerm = try counted()
        let voters = try voterLists()
        let offset = try counted()
        let isLast = try flag()
        let bytes = try longBytes()
        return SnapshotPart(
            index: index,
            lastTerm: lastTerm,
            voters: voters,
            offset: offset,
            bytes: bytes,
            isLast: isLast
        )
    }

    mutating func logSnapshot() throws(MalformedBytes) -> LogSnapshot {
        let index = try counted()
        let term = try counted()
        let voters = try voterLists()
        return LogSnapshot(index: index, term: term, voters: voters, state: try longBytes())
    }
}

extension ByteBuffer {
    mutating func appendLongBytes(_ bytes: [UInt8]) {
        appendInteger(UInt32(bytes.count))
        append(bytes)
    }

    package mutating func appendFlag(_ flag: Bool) { append(flag ? 1 as UInt8 : 0) }

    package mutating func appendVoterList(_ list: [NodeID]) {
        appendInteger(UInt32(list.count))
        for voter in list { append(voter) }
    }

    package mutating func appendVoterLists(_ lists: VoterLists) {
        appendVoterList(lists.current)
        appendFlag(lists.isJoint)
        if let next = lists.next { appendVoterList(next) }
    }

    mutating func appendLogEntry(_ entry: LogEntry) {
        appendInteger(entry.term)
        switch entry.content {
        case .leaderStart: append(0 as UInt8)
        case .command(let bytes):
            append(1 as UInt8)
            appendLongBytes(bytes)
        case .voters(let lists):
            append(2 as UInt8)
            appendVoterLists(lists)
        }
    }

    package mutating func appendLogSegment(_ segment: LogSegment) {
        appendInteger(segment.previousIndex)
        appendInteger(segment.previousTerm)
        appendInteger(UInt32(segment.entries.count))
        for entry in segment.entries { appendLogEntry(entry) }
    }

    package mutating func appendSnapshotPart(_ part: SnapshotPart) {
        appendInteger(part.index)
        appendInteger(part.lastTerm)
        appendVoterLists(part.voters)
        appendInteger(part.offset)
        appendFlag(part.isLast)
        appendLongBytes(part.bytes)
    }

    mutating func appendLogSnapshot(_ snapshot: LogSnapshot) {
        appendInteger(snapshot.index)
        appendInteger(snapshot.term)
        appendVoterLists(snapshot.voters)
        appendLongBytes(snapshot.state)
    }
}

extension LogWrite {
    /// Appends the write as one record of a journal: a byte of flags, then the parts that it names.
    package func encode(into buffer: inout ByteBuffer) {
        let parts = (ballot == nil ? 0 : 1) | (snapshot == nil ? 0 : 2) | (segment == nil ? 0 : 4)
        buffer.append(UInt8(parts))
        if let ballot {
            buffer.appendInteger(ballot.term)
            buffer.appendFlag(ballot.vote != nil)
            if let vote = ballot.vote { buffer.append(vote) }
        }
        if let snapshot { buffer.appendLogSnapshot(snapshot) }
        if let segment { buffer.appendLogSegment(segment) }
    }

    /// Reads a record; all bytes must belong to it.
    package init(decoding bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        let parts: UInt8 = try reader.integer()
        guard parts < 8 else { throw MalformedBytes() }
        self.init()
        if parts & 1 != 0 {
            let term = try reader.counted()
            ballot = Ballot(term: term, vote: try reader.flag() ? try reader.nodeID() : nil)
        }
        if parts & 2 != 0 { snapshot = try reader.logSnapshot() }
        if parts & 4 != 0 { segment = try reader.logSegment() }
        guard reader.remaining == 0 else { throw MalformedBytes() }
    }
}
