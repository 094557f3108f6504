/// Recognizes sessions: the keys whose values an application cannot compute again (`sessions.prefixes`).
///
/// A prefix matches at the start of a key or after any colon in it, because libraries put a namespace or a version
/// in front. It matches in every tenant. An application may have further sessions in its own.
package struct SessionPrefixes: Hashable, Sendable {
    package struct Tenant: Hashable, Sendable {
        package let number: UInt32
        package let sessions: TenantSessions
    }

    package static let prefixesMax = CacheAsideSettings.prefixesMax
    package static let prefixBytesMax = CacheAsideSettings.prefixBytesMax

    /// Rails' cache store, Django's `cache` backend, PHP's session handler, and Rack with Dalli. The
    /// cluster log leaves this list out, so another default needs a new cluster version.
    package static let standard = SessionPrefixes([
        "_session_id:", "django.contrib.sessions.cache", "memc.sess.", "rack:session:",
    ])
    /// Matches no key.
    package static let empty = SessionPrefixes([])

    /// The keys of Django's `cached_db` backend begin like those of its `cache` backend, but their items are copies of
    /// database rows. Only a prefix that contains this text matches them. A session id has no underscore.
    private static let copies = Array("django.contrib.sessions.cached_db".utf8)

    /// Sorted by their bytes, and distinct.
    package let prefixes: [String]
    /// For each prefix: its length, then its bytes.
    private let bytes: [UInt8]
    /// A bit for the low six bits of each prefix's first byte. It rules out most places in a key with one test.
    private let initials: UInt64
    /// Sorted by number.
    package private(set) var tenants: [Tenant] = []

    /// - Precondition: the prefixes are within the limits, and none is empty.
    package init(_ prefixes: [String]) {
        self.prefixes = CacheAsideSettings.sorted(prefixes)
        precondition(Self.areWithinLimits(self.prefixes), "the session prefixes \(prefixes) are out of range")
        bytes = self.prefixes.flatMap { [UInt8($0.utf8.count)] + $0.utf8 }
        initials = self.prefixes.flatMap { $0.utf8.prefix(1) }.reduce(0) { $0 | 1 &<< UInt64($1) }
    }

    /// The same prefixes with the sessions of these tenants.
    package func adding(_ tenants: [Tenant]) -> SessionPrefixes {
        var result = self
        result.tenants = tenants.sorted { $0.number < $1.number }
        return result
    }

    package var isEmpty: Bool { bytes.isEmpty && tenants.isEmpty }

    /// Whether a key is a session. It reads the whole key and allocates nothing.
    ///
    /// - Parameter stored: the key in its stored form (`StoredKey`).
    package func matches(_ stored: UnsafeRawBufferPointer) -> Bool {
        if !tenants.isEmpty, matchesInTenant(stored) { return true }
        guard initials != 0 else { return false }
        let key = StoredKey.shown(stored)
        var start = 0
        while start < key.count {
            if initials &>> UInt64(key[start]) & 1 != 0, begins(UnsafeRawBufferPointer(rebasing: key[start...])) {
                return true
            }
            while start < key.count, key[start] != UInt8(ascii: ":") { start &+= 1 }
            start &+= 1
        }
        return false
    }

    /// Whether a key, as a client sends it, is a session.
    package func matches(_ key: String) -> Bool { Array(key.utf8).withUnsafeBytes { matches($0) } }

    /// Whether a prefix lies within the tenant's sessions.
    package func contains(prefix: [UInt8], tenant: UInt32) -> Bool {
        (StoredKey.prefix(of: tenant) + prefix).withUnsafeBytes { matches($0) }
    }

    @inline(never)
    private func matchesInTenant(_ stored: UnsafeRawBufferPointer) -> Bool {
        let number = StoredKey.tenant(of: stored)
        let index = tenants.partitionPoint { $0.number < number }
        guard index < tenants.count, tenants[index].number == number else { return false }
        if case .prefixes(let own) = tenants[index].sessions { return own.matches(stored) }
        return true
    }

    private func begins(_ rest: UnsafeRawBufferPointer) -> Bool {
        bytes.withUnsafeBufferPointer { bytes in
            var start = 0
            while start < bytes.count {
                let length = Int(bytes[start])
                start &+= 1
                var equal = 0
                while equal < min(length, rest.count), rest[equal] == bytes[start &+ equal] { equal &+= 1 }
                if equal == length, length >= Self.copies.count || !rest.starts(with: Self.copies) { return true }
                start &+= length
            }
            return false
        }
    }

    private static func areWithinLimits(_ prefixes: [String]) -> Bool {
        prefixes.count <= prefixesMax && prefixes.allSatisfy { (1...prefixBytesMax).contains($0.utf8.count) }
    }

    // Strings compare by canonical equivalence, but keys by their bytes.
    package static func == (left: Self, right: Self) -> Bool {
        left.bytes == right.bytes && left.tenants == right.tenants
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(bytes) }
}

// The encoding: a count of one byte, then each prefix with a length of one byte. If the count has `tenantsFlag`, a count of
// two bytes follows, and then each tenant's number and sessions.

extension SessionPrefixes {
    private static let tenantsFlag: UInt8 = 0x80

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        let count = try reader.integer(UInt8.self)
        self.init(try Self.list(count: count & ~Self.tenantsFlag, &reader))
        guard count & Self.tenantsFlag != 0 else { return }
        var tenants: [Tenant] = []
        for _ in 0..<(try reader.integer(UInt16.self)) {
            tenants.append(Tenant(number: try reader.integer(), sessions: try TenantSessions(&reader)))
        }
        self = adding(tenants)
    }

    static func list(count: UInt8, _ reader: inout ByteReader) throws(MalformedBytes) -> [String] {
        var prefixes: [String] = []
        for _ in 0..<count { prefixes.append(try reader.shortText()) }
        guard Self.areWithinLimits(prefixes), CacheAsideSettings.sorted(prefixes) == prefixes else {
            throw MalformedBytes()
        }
        return prefixes
    }

    package func append(to buffer: inout ByteBuffer) {
        buffer.append(UInt8(prefixes.count) | (tenants.isEmpty ? 0 : Self.tenantsFlag))
        for prefix in prefixes { buffer.appendShortText(prefix) }
        if !tenants.isEmpty { buffer.appendInteger(UInt16(tenants.count)) }
        for tenant in tenants {
            buffer.appendInteger(tenant.number)
            tenant.sessions.append(to: &buffer)
        }
    }

    package var encodedBytes: Int {
        tenants.reduce(bytes.count + (tenants.isEmpty ? 1 : 3)) { $0 + 4 + $1.sessions.encodedBytes }
    }
}
