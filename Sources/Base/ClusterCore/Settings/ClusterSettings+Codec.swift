// The settings in the cluster log and in node reports: a list of fields, each with a tag and a length.
// docs/internals/formats.md has the layout.

extension ClusterSettings {
    /// Never reuse a tag. A new one needs a new cluster version, because a node must follow every setting.
    private enum Tag: UInt8, CaseIterable {
        case replicas = 1
        case partition = 2
        case fenceDelay = 3
        case casBits = 4
        /// Left out while it is off.
        case cacheAside = 5
        /// These are left out while they have their defaults.
        case sessions = 6
        case afterOutage = 7
        case reservations = 8
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        // What a missing field means. These values are part of the format, even if a setting's default changes.
        var (replicas, partitionCode, fenceDelay, casBits): (UInt8, UInt8, UInt16, UInt8) = (1, 0, 600, 64)
        var (cacheAside, reservations) = (CacheAsideSettings(), Reservations())
        var (sessions, afterOutage) = (SessionPrefixes.standard, OutagePolicy.auto)
        var previous: UInt8 = 0
        for _ in 0..<(try reader.integer(UInt8.self)) {
            guard let tag = Tag(rawValue: try reader.integer()), tag.rawValue > previous else { throw MalformedBytes() }
            previous = tag.rawValue
            var value = ByteReader(try reader.bytes(Int(try reader.integer(UInt16.self))))
            switch tag {
            case .replicas: replicas = try value.integer()
            case .partition: partitionCode = try value.integer()
            case .fenceDelay: fenceDelay = try value.integer()
            case .casBits: casBits = try value.integer()
            case .cacheAside: cacheAside = try CacheAsideSettings(&value)
            case .sessions: sessions = try SessionPrefixes(&value)
            case .afterOutage: afterOutage = try OutagePolicy(&value)
            case .reservations: reservations = try Reservations(&value)
            }
            guard value.remaining == 0 else { throw MalformedBytes() }
        }
        try self.init(checking: replicas, partitionCode: partitionCode, fenceDelay: fenceDelay, casBits: casBits)
        self = with(cacheAside)
        (self.sessions, self.afterOutage, self.reservations) = (sessions, afterOutage, reservations)
    }

    /// Throws if a decoded value is out of range.
    init(checking replicas: UInt8, partitionCode: UInt8, fenceDelay: UInt16, casBits: UInt8) throws(MalformedBytes) {
        // A slice has at most eight owners.
        guard replicas < 8, partitionCode < 3, Self.fenceDelayMillisecondsRange.contains(UInt64(fenceDelay)),
            casBits == 32 || casBits == 64
        else { throw MalformedBytes() }
        self.init(
            replicas: replicas,
            partitionCode: partitionCode,
            fenceDelayMilliseconds: UInt64(fenceDelay),
            hasShortUniques: casBits == 32
        )
    }

    package func append(to buffer: inout ByteBuffer) {
        let tags = Tag.allCases.filter(hasField)
        buffer.append(UInt8(tags.count))
        for tag in tags {
            buffer.append(tag.rawValue)
            switch tag {
            case .replicas: Self.appendValue(replicas, to: &buffer)
            case .partition: Self.appendValue(partitionCode, to: &buffer)
            case .fenceDelay: Self.appendValue(UInt16(fenceDelayMilliseconds), to: &buffer)
            case .casBits: Self.appendValue(UInt8(hasShortUniques ? 32 : 64), to: &buffer)
            case .cacheAside:
                buffer.appendInteger(UInt16(cacheAside.encodedBytes))
                cacheAside.append(to: &buffer)
            case .sessions:
                buffer.appendInteger(UInt16(sessions.encodedBytes))
                sessions.append(to: &buffer)
            case .afterOutage: Self.appendValue(afterOutage.code, to: &buffer)
            case .reservations:
                buffer.appendInteger(UInt16(reservations.encodedBytes))
                reservations.append(to: &buffer)
            }
        }
    }

    private func hasField(_ tag: Tag) -> Bool {
        switch tag {
        case .replicas, .partition, .fenceDelay, .casBits: true
        case .cacheAside: cacheAside.isOn
        case .sessions: sessions != .standard
        case .afterOutage: afterOutage != .auto
        case .reservations: !reservations.isEmpty
        }
    }

    private static func appendValue<Value: FixedWidthInteger>(_ value: Value, to buffer: inout ByteBuffer) {
        buffer.appendInteger(UInt16(MemoryLayout<Value>.size))
        buffer.appendInteger(value)
    }
}
