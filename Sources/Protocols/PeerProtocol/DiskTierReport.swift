import ClusterCore

/// The part of a `NodeReport` that describes the node's disk tier.
package struct DiskTierReport: Hashable, Sendable {
    package enum State: UInt8, CaseIterable, Sendable {
        /// It takes no items, as at a start or stop.
        case waiting
        case working
        case stalled
        case failing
    }

    /// What has recently gone wrong. The raw value is a bit on the wire.
    package enum Problem: UInt8, CaseIterable, Sendable {
        case failedWrites = 1
        case stalledWrites = 2
        case unreadableRecords = 4
        case slowReads = 8
        case exhaustedBudget = 16
        case fullIndex = 32
    }

    /// What makes the tier slower than it could be. The raw value is a bit on the wire.
    package enum Limitation: UInt8, CaseIterable, Sendable {
        case sharesDeviceWithLog = 1
        case lacksDirectIO = 2
        case lacksAIO = 4
    }

    /// Far above any real number, and low enough that sums over all members cannot overflow.
    private static let numberMax: UInt64 = 1 << 50

    package var state = State.waiting
    package var problems: Set<Problem> = []
    package var limitations: Set<Limitation> = []
    package var sizeBytes: Int
    /// Of the regions that are in use, and of the live records in them.
    package var usedBytes = 0
    package var liveBytes = 0
    package var items = 0
    /// Smaller values never go to the disk.
    package var itemBytesMin = 0

    package init(sizeBytes: Int) { self.sizeBytes = sizeBytes }

    func append(to buffer: inout ByteBuffer) {
        for number in [sizeBytes, usedBytes, liveBytes, items, itemBytesMin] {
            buffer.appendInteger(UInt64(clamping: number))
        }
        buffer.append(state.rawValue)
        buffer.append(problems.reduce(0) { $0 | $1.rawValue })
        buffer.append(limitations.reduce(0) { $0 | $1.rawValue })
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        sizeBytes = try Self.number(&reader)
        usedBytes = try Self.number(&reader)
        liveBytes = try Self.number(&reader)
        items = try Self.number(&reader)
        itemBytesMin = try Self.number(&reader)
        guard let state = State(rawValue: try reader.integer()) else { throw MalformedBytes() }
        self.state = state
        let (problemBits, limitationBits) = (try reader.integer(UInt8.self), try reader.integer(UInt8.self))
        problems = Set(Problem.allCases.filter { $0.rawValue & problemBits != 0 })
        limitations = Set(Limitation.allCases.filter { $0.rawValue & limitationBits != 0 })
    }

    private static func number(_ reader: inout ByteReader) throws(MalformedBytes) -> Int {
        let number = try reader.integer(UInt64.self)
        guard number <= numberMax else { throw MalformedBytes() }
        return Int(number)
    }
}
