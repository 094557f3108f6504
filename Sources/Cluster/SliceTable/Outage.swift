package import ClusterCore

/// A loss of the quorum that has lasted longer than a failover, and what became of the items.
package struct Outage: Hashable, Sendable {
    package enum Outcome: Hashable, Sendable {
        /// The items were kept, although that many writes of clients had failed.
        case kept(refusedWrites: UInt64)
        /// All items up to `endedUnixMilliseconds` are gone, except these.
        case flushed(sparing: SessionPrefixes)
    }

    /// One more than that of the previous outage. The table ignores any other, so a proposal may come late or twice.
    package var number: UInt32
    /// In cluster time.
    package let endedUnixMilliseconds: UInt64
    /// Nil if no member knew when it began.
    package let milliseconds: UInt64?
    package var outcome: Outcome

    package init(number: UInt32, endedUnixMilliseconds: UInt64, milliseconds: UInt64?, outcome: Outcome) {
        (self.number, self.endedUnixMilliseconds) = (number, endedUnixMilliseconds)
        (self.milliseconds, self.outcome) = (milliseconds, outcome)
    }

    package var isFlushed: Bool { if case .flushed = outcome { true } else { false } }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        number = try reader.integer()
        endedUnixMilliseconds = try reader.integer()
        let duration: UInt64 = try reader.integer()
        milliseconds = duration == .max ? nil : duration
        switch try reader.integer(UInt8.self) {
        case 0: outcome = .kept(refusedWrites: try reader.integer())
        case 1: outcome = .flushed(sparing: try SessionPrefixes(&reader))
        default: throw MalformedBytes()
        }
        // The time becomes the upper 48 bits of a version, and there must be room for later ones.
        guard number < .max, endedUnixMilliseconds < 1 << 47 else { throw MalformedBytes() }
    }

    /// The layout is the number `u32`, the end and the length in ms as `u64` (all ones if unknown), and then either 0
    /// and the refused writes `u64`, or 1 and the sessions that its flush spares.
    func append(to buffer: inout ByteBuffer) {
        buffer.appendInteger(number)
        buffer.appendInteger(endedUnixMilliseconds)
        buffer.appendInteger(milliseconds ?? .max)
        buffer.append(isFlushed ? 1 : 0 as UInt8)
        switch outcome {
        case .kept(let refusedWrites): buffer.appendInteger(refusedWrites)
        case .flushed(let sessions): sessions.append(to: &buffer)
        }
    }
}

/// What the table keeps of the outages.
package struct OutageHistory: Hashable, Sendable {
    package private(set) var last: Outage?
    /// It stays beyond later outages, because a node may still return with older items.
    package private(set) var lastFlush: Outage?
    /// The index of the entry that recorded `lastFlush`.
    package private(set) var flushIndex: UInt64 = 0

    package init() {}

    package var nextNumber: UInt32 { (last?.number ?? 0) + 1 }

    package mutating func record(_ outage: Outage, at index: UInt64) {
        guard outage.number == nextNumber else { return }
        last = outage
        if outage.isFlushed { (lastFlush, flushIndex) = (outage, index) }
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        if try reader.integer(UInt8.self) != 0 { last = try Outage(&reader) }
        if try reader.integer(UInt8.self) != 0 { lastFlush = try Outage(&reader) }
        flushIndex = try reader.integer()
    }

    func append(to buffer: inout ByteBuffer) {
        for outage in [last, lastFlush] {
            buffer.append(outage == nil ? 0 : 1 as UInt8)
            outage?.append(to: &buffer)
        }
        buffer.appendInteger(flushIndex)
    }
}
