/// Which keys hold values that applications derive from elsewhere, and how their refills are protected.
package struct CacheAsideSettings: Hashable, Sendable {
    /// The prefix that stands for all keys.
    package static let allKeys = "*"
    package static let waitMillisecondsRange: ClosedRange<UInt64> = 0...5000
    package static let windowMillisecondsRange: ClosedRange<UInt64> = 1000...600_000
    /// They bound the size of node reports and the number of time series.
    package static let prefixesMax = 64
    package static let prefixBytesMax = 250

    /// As clients send them, in any tenant. Without any, the feature is off.
    package var prefixes: [String]
    /// How long a read waits for another client's refill; 0: it does not.
    package var waitMilliseconds: UInt64
    /// How long after a miss a write still counts as its refill.
    package var windowMilliseconds: UInt64

    package init(prefixes: [String] = [], waitMilliseconds: UInt64 = 250, windowMilliseconds: UInt64 = 10_000) {
        self.prefixes = prefixes
        self.waitMilliseconds = waitMilliseconds
        self.windowMilliseconds = windowMilliseconds
    }

    package var isOn: Bool { !prefixes.isEmpty }

    /// The form that nodes compare: the prefixes are sorted and distinct, and the times do not matter while it is off.
    package var normalized: CacheAsideSettings {
        guard isOn else { return CacheAsideSettings() }
        var settings = self
        settings.prefixes = Self.sorted(prefixes)
        return settings
    }

    /// In the order of their bytes, without duplicates.
    package static func sorted(_ prefixes: [String]) -> [String] {
        prefixes.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }.reduce(into: []) { distinct, prefix in
            if distinct.last?.utf8.elementsEqual(prefix.utf8) != true { distinct.append(prefix) }
        }
    }

    /// The settings as `name=value` words, for messages.
    package var text: String {
        guard isOn else { return "cache-aside=off" }
        return """
            cache-aside=\(prefixes.joined(separator: ",")) cache-aside.wait=\(waitMilliseconds)ms \
            cache-aside.window=\(windowMilliseconds)ms
            """
    }
}

// In the cluster log, node reports and topology updates. docs/internals/formats.md has the layout.

extension CacheAsideSettings {
    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        waitMilliseconds = UInt64(try reader.integer(UInt16.self))
        windowMilliseconds = UInt64(try reader.integer(UInt32.self))
        prefixes = []
        for _ in 0..<(try reader.integer(UInt8.self)) { prefixes.append(try reader.shortText()) }
        guard isOn, isWithinLimits, Set(prefixes).count == prefixes.count else { throw MalformedBytes() }
    }

    /// Only for settings that are on. Every format leaves them out otherwise.
    package func append(to buffer: inout ByteBuffer) {
        buffer.appendInteger(UInt16(waitMilliseconds))
        buffer.appendInteger(UInt32(windowMilliseconds))
        buffer.append(UInt8(prefixes.count))
        for prefix in prefixes { buffer.appendShortText(prefix) }
    }

    var encodedBytes: Int { prefixes.reduce(2 + 4 + 1) { $0 + 1 + $1.utf8.count } }

    var isWithinLimits: Bool {
        Self.waitMillisecondsRange.contains(waitMilliseconds)
            && Self.windowMillisecondsRange.contains(windowMilliseconds) && prefixes.count <= Self.prefixesMax
            && prefixes.allSatisfy { (1...Self.prefixBytesMax).contains($0.utf8.count) }
    }
}
