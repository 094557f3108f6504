// The cluster's applications and credentials.
//
// Problem. Files alone diverge: a node that has missed a change admits a revoked password. The cluster log alone is not
// enough either, because a recovery may discard it, which would lock every client out.
//
// Approach. A list only grows by merging (a state-based CRDT; Shapiro et al., 2011), so it can be kept in several places:
// in the log, and in the data directories of nodes and gateways. Whatever one place lacks is merged in from
// another, and nothing older can undo anything newer. docs/internals/applications.md has the rules.

/// Records of applications, at most one for each name, and of credentials.
package struct ApplicationList: Hashable, Sendable {
    /// The most applications that can exist together. The other tenants of `Users.tenantsMax` are for hand-written users.
    package static let existingMax = 200
    /// The most names, removed ones included.
    package static let namesMax = 10_000
    /// The most credentials, revoked ones included. It limits only additions, so that a revocation always succeeds.
    package static let credentialsMax = 100_000
    /// Set in the encoded number of records if credentials follow them, which needs cluster version 7.
    private static let credentialsBit: UInt32 = 1 << 31

    /// Sorted by name.
    package private(set) var records: [ApplicationRecord] = []
    /// Sorted by id.
    package private(set) var credentials: [CredentialRecord] = []
    /// The stamp with which the cluster has taken its first credentials from its bundle; 0 until then.
    package private(set) var began: UInt64

    package init(
        _ records: some Sequence<ApplicationRecord> = [],
        credentials: [CredentialRecord] = [],
        began: UInt64 = 0
    ) {
        self.began = began
        for record in records { merge(record) }
        for credential in credentials { merge(credential) }
    }

    package var isEmpty: Bool { records.isEmpty && credentials.isEmpty }

    /// Whether the list is the owner of its credentials, so that no bundle counts any more.
    package var hasBegun: Bool { began > 0 }

    package subscript(id id: UInt64) -> CredentialRecord? {
        let index = credentials.partitionPoint { $0.id < id }
        return index < credentials.count && credentials[index].id == id ? credentials[index] : nil
    }

    /// A stamp for a change, above that of every addition and removal.
    package func stamp(_ unixMilliseconds: UInt64) -> UInt64 {
        let stamps = records.map { max($0.added, $0.removed) } + credentials.map { max($0.added, $0.removed) }
        return max(unixMilliseconds, stamps.reduce(max(began, ApplicationRecord.takeoverStamp), max) + 1)
    }

    /// The records that make this change when they are merged. The additions keep their order.
    package func change(
        adding added: [CredentialRecord] = [],
        revoking revoked: [CredentialRecord] = [],
        unixMilliseconds: UInt64
    ) -> ApplicationList {
        var (changed, stamp) = (added + revoked, stamp(unixMilliseconds))
        for index in changed.indices {
            if index < added.count { changed[index].added = stamp } else { changed[index].removed = stamp }
            stamp += 1
        }
        return ApplicationList(credentials: changed)
    }

    /// Those that are not removed.
    package var existing: [ApplicationRecord] { records.filter(\.exists) }

    package subscript(name: String) -> ApplicationRecord? {
        let index = records.partitionPoint { $0.name < name }
        return index < records.count && records[index].name == name ? records[index] : nil
    }

    /// Why no application of that name can be added; nil if one can.
    package func obstacle(toAdding name: String) -> String? {
        if let problem = ApplicationRecord.problem(name: name) { return problem }
        if existing.count(where: { $0.name != name }) >= Self.existingMax {
            return "the cluster has the most applications, \(Self.existingMax): remove one first"
        }
        guard self[name] == nil, records.count >= Self.namesMax else { return nil }
        return "the cluster has had \(Self.namesMax) application names, which is the limit: use a removed name again"
    }

    package mutating func merge(_ record: ApplicationRecord) {
        let index = records.partitionPoint { $0.name < record.name }
        if index == records.count || records[index].name != record.name {
            records.insert(record, at: index)
        } else if records[index] != record {
            records[index] = records[index].merged(with: record)
        }
    }

    private mutating func merge(_ credential: CredentialRecord) {
        let index = credentials.partitionPoint { $0.id < credential.id }
        if self[id: credential.id] == nil {
            credentials.insert(credential, at: index)
        } else if credentials[index] != credential {
            credentials[index] = credentials[index].merged(with: credential)
        }
    }

    package mutating func merge(_ other: ApplicationList) {
        for record in other.records { merge(record) }
        for credential in other.credentials { merge(credential) }
        began = max(began, other.began)
    }

    /// The sessions that the applications have declared, by tenant.
    package var sessions: [SessionPrefixes.Tenant] {
        records.filter { $0.options.sessions != .prefixes(.empty) }
            .map { SessionPrefixes.Tenant(number: StoredKey.number(ofTenant: $0.name), sessions: $0.options.sessions) }
    }

    /// The applications' own cache-aside prefixes.
    package var cacheAside: [CacheAsideSettings.Tenant] {
        records.filter { !$0.options.cacheAside.isEmpty }
            .map { CacheAsideSettings.Tenant(name: $0.name, prefixes: $0.options.cacheAside) }
    }

    // MARK: The encoding: a count of four bytes, the records, and perhaps `began`, a count and the credentials

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        let count = try reader.integer(UInt32.self)
        began = 0
        for _ in 0..<(count & ~Self.credentialsBit) {
            let record = try ApplicationRecord(&reader)
            guard records.last.map({ $0.name < record.name }) ?? true else { throw MalformedBytes() }
            records.append(record)
        }
        guard count >= Self.credentialsBit else { return }
        began = try reader.stamp()
        for _ in 0..<(try reader.integer(UInt32.self)) { merge(try CredentialRecord(&reader)) }
    }

    package func append(to buffer: inout ByteBuffer) {
        let hasCredentials = hasBegun || !credentials.isEmpty
        buffer.appendInteger(UInt32(records.count) | (hasCredentials ? Self.credentialsBit : 0))
        for record in records { record.append(to: &buffer) }
        guard hasCredentials else { return }
        buffer.appendInteger(began)
        buffer.appendInteger(UInt32(credentials.count))
        for credential in credentials { credential.append(to: &buffer) }
    }

    /// Nil unless the bytes are exactly one list.
    package init?(encoded: [UInt8]) {
        let list = try? ByteReader.read(encoded) { reader throws(MalformedBytes) in
            let list = try ApplicationList(&reader)
            guard reader.remaining == 0 else { throw MalformedBytes() }
            return list
        }
        guard let list else { return nil }
        self = list
    }

    package var encoded: [UInt8] {
        var buffer = ByteBuffer()
        append(to: &buffer)
        return buffer.array()
    }
}
