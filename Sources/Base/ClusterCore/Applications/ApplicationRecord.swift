/// What the cluster knows about one application name, which is also a tenant. A removed application keeps its record.
///
/// Changes are ordered by *stamps*: Unix times in milliseconds, raised above all earlier stamps of the record. Counters would
/// not do, because the two sides of a split brain change records without knowing of each other.
package struct ApplicationRecord: Hashable, Sendable {
    /// The credentials with which it was added, as lines of a users file and of a gateways file.
    package struct Access: Hashable, Sendable {
        /// The limit on each of the two lists.
        package static let linesMax = 32

        package var users: [String]
        package var gatewayKeys: [String]

        package init(users: [String] = [], gatewayKeys: [String] = []) {
            (self.users, self.gatewayKeys) = (users, gatewayKeys)
        }
    }

    package struct Options: Hashable, Sendable {
        /// Its reserved memory in tenths of a percent; 0 for a default share.
        package var permille = 0
        package var sessions = TenantSessions.prefixes(.empty)
        /// What it protects beyond `cache-aside.prefixes`, sorted. Any prefix needs cluster version 7.
        package var cacheAside: [String] = []

        /// Set in the encoded `permille` if `cacheAside` follows the sessions.
        fileprivate static let cacheAsideBit: UInt16 = 0x8000

        package init() {}
    }

    /// `added` of an application that was found in files without records. Every real stamp is higher.
    package static let takeoverStamp: UInt64 = 1
    private static let nameBytesMax = 32

    package let name: String
    /// The stamps of its last addition and removal.
    package private(set) var added = takeoverStamp
    package private(set) var removed: UInt64 = 0
    /// The client port of its gateways; 0 if it is unknown. It outlasts a removal, so that no other tenant gets it.
    package var port: UInt16 = 0
    package private(set) var access = Access()
    package private(set) var options = Options()
    /// The stamps of the last changes of these two; 0 if there was none since the addition. Only release 0.7 changes `access`.
    package private(set) var accessRevision: UInt64 = 0
    private var optionsRevision: UInt64 = 0
    /// The last change that needs a flush of the tenant, and the last one that has had it.
    private var flushDue: UInt64 = 0
    private var flushed: UInt64 = 0

    /// An application whose users and keys are only in the nodes' files.
    package init(takingOver name: String) { self.name = name }

    /// Why an application cannot have that name, which ends up in paths and unit names; nil if it can.
    package static func problem(name: String) -> String? {
        let isAlphanumeric = { (byte: UInt8?) in byte.map { $0 &- 0x61 < 26 || $0 &- 0x30 < 10 } ?? false }
        let bytes = name.utf8
        guard bytes.count <= nameBytesMax, isAlphanumeric(bytes.first), isAlphanumeric(bytes.last),
            bytes.allSatisfy({ isAlphanumeric($0) || $0 == UInt8(ascii: "-") || $0 == UInt8(ascii: "_") })
        else {
            return """
                invalid application name '\(name.prefix(63))': use 1 to \(nameBytesMax) lowercase letters, digits, '-' or \
                '_', with a letter or digit at each end
                """
        }
        // `node.bundle` is the nodes' bundle, and the user `default` needs no login.
        return ["node", "default"].contains(name) ? "the application name '\(name)' is reserved: choose another" : nil
    }

    package var exists: Bool { added > removed }

    /// Whether the tenant may still have items of an earlier application.
    package var needsFlush: Bool { flushed < flushDue }

    /// Whether nodes admit its clients.
    package var isAdmitted: Bool { exists && !needsFlush }

    /// For a gateway. The result must not be merged into a node's list.
    package var withoutGatewayKeys: ApplicationRecord {
        var record = self
        record.access.gatewayKeys = []
        return record
    }

    // MARK: Changes

    private func stamp(_ unixMilliseconds: UInt64) -> UInt64 {
        max(unixMilliseconds, max(added, removed, accessRevision, optionsRevision) + 1)
    }

    /// Begins a new application of this name.
    ///
    /// - Parameter flushes: whether it waits for a flush even if no removal is known.
    package mutating func add(_ access: Access, flushes: Bool, unixMilliseconds: UInt64) {
        added = stamp(unixMilliseconds)
        (self.access, options, accessRevision, optionsRevision) = (access, Options(), 0, 0)
        if flushes || removed > 0 { flushDue = added }
    }

    package mutating func remove(unixMilliseconds: UInt64) {
        guard exists else { return }
        removed = stamp(unixMilliseconds)
        flushDue = removed
        clearIfRemoved()
    }

    package mutating func set(_ options: Options, unixMilliseconds: UInt64) {
        if exists, options != self.options { (self.options, optionsRevision) = (options, stamp(unixMilliseconds)) }
    }

    package mutating func noteFlushed() { flushed = flushDue }

    private mutating func clearIfRemoved() {
        if !exists { (access, options, accessRevision, optionsRevision) = (Access(), Options(), 0, 0) }
    }

    /// The newest of each part. The result depends neither on the order of merges nor on their repetition.
    package func merged(with other: ApplicationRecord) -> ApplicationRecord {
        var result = added >= other.added ? self : other
        if added == other.added {
            // Concurrent changes may have equal stamps, so their bytes decide.
            let (own, theirs) = ([access.bytes, options.bytes], [other.access.bytes, other.options.bytes])
            if (accessRevision, KeyHash.hash(own[0])) < (other.accessRevision, KeyHash.hash(theirs[0])) {
                (result.access, result.accessRevision) = (other.access, other.accessRevision)
            }
            if (optionsRevision, KeyHash.hash(own[1])) < (other.optionsRevision, KeyHash.hash(theirs[1])) {
                (result.options, result.optionsRevision) = (other.options, other.optionsRevision)
            }
            result.port = max(port, other.port)
        }
        result.removed = max(removed, other.removed)
        (result.flushDue, result.flushed) = (max(flushDue, other.flushDue), max(flushed, other.flushed))
        result.clearIfRemoved()
        return result
    }

    // MARK: The encoding, which docs/internals/formats.md describes

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        func lines() throws(MalformedBytes) -> [String] {
            var lines: [String] = []
            for _ in 0..<(try reader.integer(UInt8.self)) { lines.append(try reader.shortText()) }
            guard lines.count <= Access.linesMax else { throw MalformedBytes() }
            return lines
        }
        name = try reader.shortText()
        (added, removed, accessRevision) = (try reader.stamp(), try reader.stamp(), try reader.stamp())
        (optionsRevision, flushDue, flushed) = (try reader.stamp(), try reader.stamp(), try reader.stamp())
        port = try reader.integer()
        access = Access(users: try lines(), gatewayKeys: try lines())
        let share = try reader.integer(UInt16.self)
        options.permille = Int(share & ~Options.cacheAsideBit)
        options.sessions = try TenantSessions(&reader)
        if share >= Options.cacheAsideBit { options.cacheAside = try reader.prefixes() }
        guard Self.problem(name: name) == nil else { throw MalformedBytes() }
        clearIfRemoved()
    }

    func append(to buffer: inout ByteBuffer) {
        buffer.appendShortText(name)
        for stamp in [added, removed, accessRevision, optionsRevision, flushDue, flushed] {
            buffer.appendInteger(stamp)
        }
        buffer.appendInteger(port)
        buffer.append(access.bytes + options.bytes)
    }
}

extension ApplicationRecord.Access {
    fileprivate var bytes: [UInt8] {
        [users, gatewayKeys].flatMap { lines in
            [UInt8(lines.count)] + lines.flatMap { [UInt8($0.utf8.count)] + $0.utf8 }
        }
    }
}

extension ApplicationRecord.Options {
    fileprivate var bytes: [UInt8] {
        var buffer = ByteBuffer()
        buffer.appendInteger(UInt16(permille) | (cacheAside.isEmpty ? 0 : Self.cacheAsideBit))
        sessions.append(to: &buffer)
        if !cacheAside.isEmpty { buffer.append(prefixes: cacheAside) }
        return buffer.array()
    }
}
