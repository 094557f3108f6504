internal import CSodium
package import ClusterCore

// How the cluster's applications meet the users file and the gateways file.
//
// `henge init` writes an application's lines into both files, as an operator would. It also writes its record into a comment,
// which is the file's *seed*. Nodes merge the seed into the cluster's list, and then admit:
//
// - the list's lines in place of the seed's, so that an older bundle revives nothing;
// - the lines that an operator has added to the file, unless their tenant was removed after the file was made;
// - none of the seed's lines that an operator has taken out of the file.

/// A line of a users or gateways file.
package protocol AccessEntry: Hashable {
    /// The lines of this kind.
    static func lines(of access: ApplicationRecord.Access) -> [String]
    /// Nil unless the line is a valid entry.
    init?(line: String)
    var line: String { get }
    var name: String { get }
    /// Nil unless it is for exactly one tenant.
    var soleTenant: String? { get }
}

extension AccessEntry {
    /// The application whose record has such a line. Other lines of its tenant are the operator's.
    package var application: String? { soleTenant == name ? name : nil }

    package static func entries(of record: ApplicationRecord?) -> [Self] {
        (record.map { lines(of: $0.access) } ?? []).compactMap(Self.init(line:)).filter {
            $0.application == record?.name
        }
    }
}

extension Credential: AccessEntry {
    package static func lines(of access: ApplicationRecord.Access) -> [String] { access.users }

    package init?(line: String) {
        guard let credential = try? Users(line).credentials.first else { return nil }
        self = credential
    }

    package var line: String { description }
    package var name: String { user.name }
    package var soleTenant: String? { user.tenant }
}

extension GatewayKey: AccessEntry {
    package static func lines(of access: ApplicationRecord.Access) -> [String] { access.gatewayKeys }

    package init?(line: String) {
        guard let key = try? GatewayKeys(line).keys.first else { return nil }
        self = key
    }

    package var soleTenant: String? { tenants?.count == 1 ? tenants?[0] : nil }
}

extension ApplicationList {
    /// Begins the comment that has an application's record.
    package static let seedMark = "#application:"

    /// The entries that are in force, given those of a file and its seed.
    ///
    /// - Parameter admits: whether an application has any.
    package func entries<Entry: AccessEntry>(
        file: [Entry],
        seed: ApplicationList,
        admits: (ApplicationRecord) -> Bool = \.isAdmitted
    ) -> [Entry] {
        let (seeded, inFile) = (Set(seed.records.flatMap(Entry.entries)), Set(file))
        let listed = records.filter(admits).flatMap(Entry.entries).filter {
            inFile.contains($0) || !seeded.contains($0)
        }
        let own = file.filter { entry in
            guard let record = entry.soleTenant.flatMap({ self[$0] }) else { return true }
            let known = seed[record.name]?.added
            // A file without a seed does not tell its application's lines from the operator's, except by their names.
            let isReplaced =
                known == nil && entry.application != nil && record.added == ApplicationRecord.takeoverStamp
                && record.accessRevision > 0
            return admits(record) && known ?? ApplicationRecord.takeoverStamp > record.removed && !isReplaced
                && !seeded.contains(entry)
        }
        var seen: Set<Entry> = []
        return (own + listed).filter { seen.insert($0).inserted }
    }

    /// The applications in files that `henge init` has written without a seed: the names that have a user and a gateway key.
    package init(takingOver users: Users, _ keys: GatewayKeys) {
        let names = keys.keys.compactMap(\.application).filter { users[$0]?.tenant == $0 }
        self.init(names.filter { ApplicationRecord.problem(name: $0) == nil }.map(ApplicationRecord.init(takingOver:)))
    }

    /// The comments that make this list a file's seed.
    package var seedLines: [String] { records.map { "\(Self.seedMark)\($0.name):\(ApplicationList([$0]).text)" } }

    /// Takes the record of a line, if it is one of `seedLines`.
    mutating func mergeSeed(_ line: Substring) throws(UsersError) {
        guard line.hasPrefix(Self.seedMark) else { return }
        guard
            let list = line.split(whereSeparator: { $0 == ":" || $0.isWhitespace }).last.flatMap({ Self(text: "\($0)") }
            )
        else { throw UsersError(reason: "the record of an application is damaged: restore the line from a bundle") }
        merge(list)
    }

    /// The list in base64. It has secrets.
    package var text: String { PasswordHash.base64(encoded) }

    package init?(text: String) {
        var (bytes, count) = ([UInt8](repeating: 0, count: text.utf8.count + 1), 0)
        let variant = sodium_base64_VARIANT_ORIGINAL_NO_PADDING
        guard sodium_base642bin(&bytes, bytes.count, text, text.utf8.count, nil, &count, nil, variant) == 0 else {
            return nil
        }
        self.init(encoded: Array(bytes.prefix(count)))
    }
}
