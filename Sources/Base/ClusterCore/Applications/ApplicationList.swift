// The cluster's applications.
//
// Problem. Files alone diverge: a node that has missed a change admits a revoked password. The cluster log alone is not
// enough either, because a recovery may discard it, which would lock every client out.
//
// Approach. A list only grows by merging (a state-based CRDT; Shapiro et al., 2011), so it can be kept in several places:
// in the log, in each node's data directory, and in the files of `henge init`. Whatever one place lacks is merged in from
// another, and nothing older can undo anything newer. docs/internals/applications.md has the rules.

/// Records of applications, at most one for each name.
package struct ApplicationList: Hashable, Sendable {
    /// The most applications that can exist together. The other tenants of `Users.tenantsMax` are for hand-written users.
    package static let existingMax = 200
    /// The most names, removed ones included.
    package static let namesMax = 10_000

    /// Sorted by name.
    package private(set) var records: [ApplicationRecord] = []

    package init(_ records: some Sequence<ApplicationRecord> = []) { for record in records { merge(record) } }

    package var isEmpty: Bool { records.isEmpty }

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

    package mutating func merge(_ other: ApplicationList) { for record in other.records { merge(record) } }

    /// The sessions that the applications have declared, by tenant.
    package var sessions: [SessionPrefixes.Tenant] {
        records.filter { $0.options.sessions != .prefixes(.empty) }
            .map { SessionPrefixes.Tenant(number: StoredKey.number(ofTenant: $0.name), sessions: $0.options.sessions) }
    }

    // MARK: The encoding: a count of four bytes, and the records

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        for _ in 0..<(try reader.integer(UInt32.self)) {
            let record = try ApplicationRecord(&reader)
            guard records.last.map({ $0.name < record.name }) ?? true else { throw MalformedBytes() }
            records.append(record)
        }
    }

    package func append(to buffer: inout ByteBuffer) {
        buffer.appendInteger(UInt32(records.count))
        for record in records { record.append(to: &buffer) }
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
