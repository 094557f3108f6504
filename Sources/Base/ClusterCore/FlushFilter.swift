/// Selects the keys of a flush by prefix. It is immutable, so that the rules of all slices can share one.
package final class FlushFilter: Hashable, Sendable {
    /// The limit on the prefixes, and on the exceptions.
    package static let prefixesMax = 64
    package static let prefixBytesMax = 250
    /// The limit on the bytes of both lists together. A flush sends them once for each slice and replica.
    package static let totalBytesMax = 4096

    /// Nil for all tenants; 0 for the keys without one.
    package let tenant: UInt32?
    /// For each exception and then each prefix: its length, then its bytes.
    private let patterns: [UInt8]
    private let exceptionCount: Int
    private let prefixCount: Int
    private let sessions: SessionPrefixes
    /// Its encoding, which a flush sends for every slice.
    fileprivate let bytes: [UInt8]

    /// - Parameters:
    ///   - prefixes: of keys as clients send them. None stands for all keys.
    ///   - exceptions: prefixes of keys that stay, whatever `prefixes` says.
    ///   - sessions: these keys stay too.
    /// - Precondition: `problem(prefixes:exceptions:)` is nil.
    package init(prefixes: [[UInt8]], except exceptions: [[UInt8]], sparing sessions: SessionPrefixes, tenant: UInt32?)
    {
        precondition(Self.problem(prefixes: prefixes, exceptions: exceptions) == nil, "\(prefixes) but \(exceptions)")
        func sorted(_ list: [[UInt8]]) -> [[UInt8]] { Set(list).sorted { $0.lexicographicallyPrecedes($1) } }
        let (prefixes, exceptions) = (sorted(prefixes), sorted(exceptions))
        patterns = (exceptions + prefixes).flatMap { [UInt8($0.count)] + $0 }
        (exceptionCount, prefixCount) = (exceptions.count, prefixes.count)
        (self.sessions, self.tenant) = (sessions, tenant)
        var buffer = ByteBuffer(capacity: 7 + patterns.count + sessions.encodedBytes)
        buffer.append(tenant == nil ? 0 : 1 as UInt8)
        if let tenant { buffer.appendInteger(tenant) }
        for count in [exceptions.count, prefixes.count] { buffer.append(UInt8(count)) }
        buffer.append(patterns)
        sessions.append(to: &buffer)
        bytes = buffer.array()
    }

    /// The same for prefixes in UTF-8.
    package convenience init(
        prefixes: [String] = [],
        except exceptions: [String] = [],
        sparing sessions: SessionPrefixes = .empty,
        tenant: UInt32? = nil
    ) {
        let (prefixes, exceptions) = (prefixes.map { Array($0.utf8) }, exceptions.map { Array($0.utf8) })
        self.init(prefixes: prefixes, except: exceptions, sparing: sessions, tenant: tenant)
    }

    /// The limits on the lists, and the remedy.
    package static let limits = """
        a flush takes at most \(prefixesMax) prefixes and \(prefixesMax) exceptions, of \(totalBytesMax) bytes \
        together; use fewer or shorter ones
        """

    /// Which limit the lists exceed; nil if none.
    package static func problem(prefixes: [[UInt8]], exceptions: [[UInt8]]) -> String? {
        let lengths = (prefixes + exceptions).map(\.count)
        if lengths.contains(0) { return "a prefix is empty" }
        if lengths.contains(where: { $0 > prefixBytesMax }) {
            return "a prefix is longer than the longest key, \(prefixBytesMax) bytes"
        }
        return max(prefixes.count, exceptions.count) > prefixesMax || lengths.reduce(0, +) > totalBytesMax
            ? limits : nil
    }

    /// The same for prefixes in UTF-8.
    package static func problem(prefixes: [String], exceptions: [String]) -> String? {
        problem(prefixes: prefixes.map { Array($0.utf8) }, exceptions: exceptions.map { Array($0.utf8) })
    }

    /// Whether it matches every key that is no session.
    package var sparesOnlySessions: Bool { tenant == nil && patterns.isEmpty }

    /// Whether keys of that tenant may match.
    package func covers(tenant other: UInt32) -> Bool { tenant == nil || tenant == other }

    /// - Parameter stored: the key in its stored form (`StoredKey`).
    package func matches(_ stored: UnsafeRawBufferPointer) -> Bool {
        guard covers(tenant: StoredKey.tenant(of: stored)) else { return false }
        let isListed = firstPattern(of: StoredKey.shown(stored)).map { $0 >= exceptionCount } ?? (prefixCount == 0)
        return isListed && !sessions.matches(stored)
    }

    /// The index of the first pattern with which the key begins.
    private func firstPattern(of key: UnsafeRawBufferPointer) -> Int? {
        patterns.withUnsafeBufferPointer { patterns in
            var (index, start) = (0, 0)
            while start < patterns.count {
                let length = Int(patterns[start])
                start &+= 1
                var equal = 0
                while equal < min(length, key.count), key[equal] == patterns[start &+ equal] { equal &+= 1 }
                if equal == length { return index }
                (index, start) = (index &+ 1, start &+ length)
            }
            return nil
        }
    }

    package static func == (left: FlushFilter, right: FlushFilter) -> Bool {
        left === right || left.bytes == right.bytes
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(patterns) }

    // MARK: The encoding

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        let first = reader.offset
        tenant = try reader.integer(UInt8.self) == 0 ? nil : try reader.integer(UInt32.self)
        (exceptionCount, prefixCount) = (Int(try reader.integer(UInt8.self)), Int(try reader.integer(UInt8.self)))
        let (start, count) = (reader.offset, exceptionCount + prefixCount)
        for _ in 0..<count {
            let length = Int(try reader.integer(UInt8.self))
            guard (1...Self.prefixBytesMax).contains(length) else { throw MalformedBytes() }
            _ = try reader.bytes(length)
        }
        patterns = Array(reader.bytes[start..<reader.offset])
        guard max(exceptionCount, prefixCount) <= Self.prefixesMax, patterns.count - count <= Self.totalBytesMax else {
            throw MalformedBytes()
        }
        sessions = try SessionPrefixes(&reader)
        bytes = Array(reader.bytes[first..<reader.offset])
    }

    /// The layout is: has a tenant `u8`, [tenant `u32`], exceptions `u8`, prefixes `u8`, each of these after its length
    /// `u8`, and the session prefixes.
    package func append(to buffer: inout ByteBuffer) { buffer.append(bytes) }

    package var encodedBytes: Int { bytes.count }
}

/// A flush by prefix in one slice: the items that match its filter are gone, unless they are newer than its version.
package struct FlushRule: Hashable, Sendable {
    package let filter: FlushFilter
    package let version: UInt64

    package init(filter: FlushFilter, version: UInt64) { (self.filter, self.version) = (filter, version) }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) { try self.init(&reader, reusing: []) }

    /// - Parameter filters: the rule takes its filter from these if it can, which is much faster than decoding it.
    package init(_ reader: inout ByteReader, reusing filters: [FlushFilter]) throws(MalformedBytes) {
        version = try reader.integer()
        // There must be room for later versions.
        guard version < 1 << 63 else { throw MalformedBytes() }
        let rest = UnsafeRawBufferPointer(rebasing: reader.bytes[reader.offset...])
        if let known = filters.last(where: { rest.starts(with: $0.bytes) }) {
            _ = try reader.bytes(known.encodedBytes)
            filter = known
        } else {
            filter = try FlushFilter(&reader)
        }
    }

    package func append(to buffer: inout ByteBuffer) {
        buffer.appendInteger(version)
        filter.append(to: &buffer)
    }
}
