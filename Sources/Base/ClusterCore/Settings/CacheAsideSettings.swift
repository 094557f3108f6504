/// Which keys hold values that applications derive from elsewhere, and how their refills are protected.
package struct CacheAsideSettings: Hashable, Sendable {
    /// The prefixes that are protected in one application only.
    package struct Tenant: Hashable, Sendable {
        package let name: String
        package let prefixes: [String]
    }

    /// The prefix that stands for all keys.
    package static let allKeys = "*"
    package static let waitMillisecondsRange: ClosedRange<UInt64> = 0...5000
    package static let windowMillisecondsRange: ClosedRange<UInt64> = 1000...600_000
    package static let holdOffMillisecondsRange: ClosedRange<UInt64> = 0...60_000
    /// These limits apply to each list. They bound the size of node reports and the number of time series.
    package static let prefixesMax = 64
    package static let prefixBytesMax = 250
    /// The same for the prefixes of all applications together.
    package static let tenantPrefixesMax = 256
    /// The rendered fragments of Django and Rails. The encoding leaves this list out, so another default needs a new
    /// cluster version.
    package static let standardNoWaitPrefixes = ["template.cache.", "views/"]

    /// The prefixes of the protected keys, as clients send them, in any tenant.
    package var prefixes: [String]
    /// How long a read waits for another client's refill; 0: it does not.
    package var waitMilliseconds: UInt64
    /// How long after a miss a write still counts as its refill.
    package var windowMilliseconds: UInt64
    /// A value that is stored within this time after an invalidation expires when the time is over; 0: no hold-off.
    package var holdOffMilliseconds: UInt64
    /// The prefixes of keys that are neither protected nor observed, whatever the other lists say.
    package var exceptions: [String]
    /// The prefixes of keys whose refills are only counted.
    package var observed: [String]
    /// Reads of protected keys with these prefixes never wait. They match at a key's start or after a colon.
    package var noWaitPrefixes: [String]
    /// From the application list. Only a topology has them, never the settings in the cluster log.
    package private(set) var tenants: [Tenant] = []

    package init(
        prefixes: [String] = [],
        waitMilliseconds: UInt64 = 250,
        windowMilliseconds: UInt64 = 10_000,
        holdOffMilliseconds: UInt64 = 0,
        exceptions: [String] = [],
        observed: [String] = [],
        noWaitPrefixes: [String] = CacheAsideSettings.standardNoWaitPrefixes
    ) {
        self.prefixes = prefixes
        self.waitMilliseconds = waitMilliseconds
        self.windowMilliseconds = windowMilliseconds
        self.holdOffMilliseconds = holdOffMilliseconds
        self.exceptions = exceptions
        self.observed = observed
        self.noWaitPrefixes = noWaitPrefixes
    }

    /// Whether any keys are protected or observed.
    package var isOn: Bool { isProtecting || !observed.isEmpty }

    package var isProtecting: Bool { !prefixes.isEmpty || !tenants.isEmpty }

    /// The cluster's settings with the applications' prefixes.
    ///
    /// - Parameter own: the node's settings. They give the times and exceptions while the cluster's are off, and so have none.
    package func adding(_ tenants: [Tenant], own: CacheAsideSettings) -> CacheAsideSettings {
        guard !tenants.isEmpty else { return self }
        var settings = isOn ? self : own
        (settings.prefixes, settings.observed, settings.tenants) = (prefixes, observed, tenants)
        return settings.normalized
    }

    package var withoutTenants: CacheAsideSettings {
        var settings = self
        settings.tenants = []
        return settings.normalized
    }

    /// The form that nodes compare: the lists are sorted and distinct, and nothing else matters while it is off.
    package var normalized: CacheAsideSettings {
        guard isOn else { return CacheAsideSettings() }
        var settings = self
        settings.prefixes = Self.sorted(prefixes)
        settings.exceptions = Self.sorted(exceptions)
        settings.observed = Self.sorted(observed)
        settings.noWaitPrefixes = Self.sorted(noWaitPrefixes)
        return settings
    }

    package var hasOwnNoWaitPrefixes: Bool { isOn && noWaitPrefixes != Self.standardNoWaitPrefixes }

    /// Sorts the prefixes by their bytes, and removes duplicates.
    package static func sorted(_ prefixes: [String]) -> [String] {
        prefixes.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }.reduce(into: []) { distinct, prefix in
            if distinct.last?.utf8.elementsEqual(prefix.utf8) != true { distinct.append(prefix) }
        }
    }

    /// The settings as `name=value` words, for messages.
    package var text: String {
        guard isOn else { return "cache-aside=off" }
        var words = [
            "cache-aside=\(isProtecting ? prefixes.joined(separator: ",") : "off")",
            "cache-aside.wait=\(waitMilliseconds)ms", "cache-aside.window=\(windowMilliseconds)ms",
        ]
        if holdOffMilliseconds > 0 { words.append("cache-aside.hold-off=\(holdOffMilliseconds)ms") }
        if !exceptions.isEmpty { words.append("cache-aside.except=\(exceptions.joined(separator: ","))") }
        if !observed.isEmpty { words.append("cache-aside.observe=\(observed.joined(separator: ","))") }
        if hasOwnNoWaitPrefixes { words.append("cache-aside.no-wait=\(noWaitPrefixes.joined(separator: ","))") }
        return words.joined(separator: " ")
    }
}

// The encoding in the cluster log, node reports and topology updates. docs/internals/formats.md has the layout.

extension CacheAsideSettings {
    /// Set in the count of `prefixes` if the hold-off and the other lists follow them, and in the count of `observed`
    /// if `noWaitPrefixes` follow those.
    private static let extendedBit: UInt8 = 0x80
    /// Set in the wait if `tenants` follow it.
    private static let tenantsBit: UInt16 = 0x8000

    private var isExtended: Bool {
        holdOffMilliseconds > 0 || !exceptions.isEmpty || !observed.isEmpty || hasOwnNoWaitPrefixes
    }
    private var lists: [[String]] { [prefixes, exceptions, observed] + (hasOwnNoWaitPrefixes ? [noWaitPrefixes] : []) }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.init()
        let wait = try reader.integer(UInt16.self)
        waitMilliseconds = UInt64(wait & ~Self.tenantsBit)
        if wait >= Self.tenantsBit {
            for _ in 0..<(try reader.integer(UInt16.self)) {
                tenants.append(Tenant(name: try reader.shortText(), prefixes: try reader.prefixes()))
            }
        }
        windowMilliseconds = UInt64(try reader.integer(UInt32.self))
        let count = try reader.integer(UInt8.self)
        let hasExtension = count & Self.extendedBit != 0
        for _ in 0..<(count & ~Self.extendedBit) { prefixes.append(try reader.shortText()) }
        if hasExtension {
            holdOffMilliseconds = UInt64(try reader.integer(UInt32.self))
            for _ in 0..<(try reader.integer(UInt8.self)) { exceptions.append(try reader.shortText()) }
            let observedCount = try reader.integer(UInt8.self)
            for _ in 0..<(observedCount & ~Self.extendedBit) { observed.append(try reader.shortText()) }
            if observedCount & Self.extendedBit != 0 {
                noWaitPrefixes = []
                for _ in 0..<(try reader.integer(UInt8.self)) { noWaitPrefixes.append(try reader.shortText()) }
                guard hasOwnNoWaitPrefixes else { throw MalformedBytes() }
            }
        }
        guard isOn, isWithinLimits, hasExtension == isExtended, lists.allSatisfy({ Set($0).count == $0.count }) else {
            throw MalformedBytes()
        }
    }

    /// Call it only for settings that are on. Every format leaves them out otherwise.
    package func append(to buffer: inout ByteBuffer) {
        buffer.appendInteger(UInt16(waitMilliseconds) | (tenants.isEmpty ? 0 : Self.tenantsBit))
        if !tenants.isEmpty { buffer.appendInteger(UInt16(tenants.count)) }
        for tenant in tenants {
            buffer.appendShortText(tenant.name)
            buffer.append(prefixes: tenant.prefixes)
        }
        buffer.appendInteger(UInt32(windowMilliseconds))
        buffer.append(UInt8(prefixes.count) | (isExtended ? Self.extendedBit : 0))
        for prefix in prefixes { buffer.appendShortText(prefix) }
        guard isExtended else { return }
        buffer.appendInteger(UInt32(holdOffMilliseconds))
        func append(_ list: [String], isFollowed: Bool = false) {
            buffer.append(UInt8(list.count) | (isFollowed ? Self.extendedBit : 0))
            for prefix in list { buffer.appendShortText(prefix) }
        }
        append(exceptions)
        append(observed, isFollowed: hasOwnNoWaitPrefixes)
        if hasOwnNoWaitPrefixes { append(noWaitPrefixes) }
    }

    /// Without `tenants`.
    var encodedBytes: Int {
        let fixed: Int = 2 + 4 + 1
        let extended: Int = (isExtended ? 4 + 1 + 1 : 0) + (hasOwnNoWaitPrefixes ? 1 : 0)
        return lists.joined().reduce(fixed + extended) { $0 + 1 + $1.utf8.count }
    }

    var isWithinLimits: Bool {
        Self.waitMillisecondsRange.contains(waitMilliseconds)
            && Self.windowMillisecondsRange.contains(windowMilliseconds)
            && Self.holdOffMillisecondsRange.contains(holdOffMilliseconds)
            && lists.allSatisfy { $0.count <= Self.prefixesMax }
            && lists.joined().allSatisfy { (1...Self.prefixBytesMax).contains($0.utf8.count) }
    }
}

// An application's prefixes: a count of one byte, then each with a length of one byte.

extension ByteReader {
    mutating func prefixes() throws(MalformedBytes) -> [String] {
        let count = try integer(UInt8.self)
        return try SessionPrefixes.list(count: count, &self)
    }
}

extension ByteBuffer {
    mutating func append(prefixes: [String]) {
        append(UInt8(prefixes.count))
        for prefix in prefixes { appendShortText(prefix) }
    }
}
