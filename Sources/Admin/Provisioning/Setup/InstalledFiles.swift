import FoundationEssentials
import HengeCommands
import Reactor
package import Settings

/// The access files that `henge setup` has installed for a node, and the newer copies that it has taken from members.
///
/// A node cannot write beside its settings, so it keeps a copy in its data directory, as `bundle/REVISION.NAME`. Of an
/// installed file and its copy, it uses the one with the higher revision.
package struct InstalledFiles: Equatable, Sendable {
    /// A file for another member.
    package struct Offer: Codable, Sendable {
        package let revision: Int
        let text: String
    }

    private struct Entry: Equatable {
        let file: SetupBundle.File
        /// As the settings name it, in each spelling.
        let paths: [String]
        /// The SHA-256 of what `henge setup` has written.
        let written: String?
        /// Of the installed file, or of its copy.
        var revision: Int
        /// Nil unless a copy is newer.
        var copyPath: String?
        /// Whether the copy also has other content. Otherwise the installed file stays in use, and edits of it apply.
        var isReplaced = false

        var pathInUse: String { (isReplaced ? copyPath : nil) ?? paths[0] }

        /// Whether the operator has changed the installed file.
        var isEdited: Bool { (try? Files.bytes(paths[0]))?.sha256 != written }
    }

    package static let directoryName = "bundle"
    private static let shared: [SetupBundle.File] = [.users, .tokens, .gateways, .certificate, .authority]

    /// The name of the bundle's cluster.
    package let cluster: String
    package let recordPath: String
    private let directory: String
    /// The files that the settings use.
    private var entries: [Entry] = []

    /// Nil unless `henge setup` has installed a node with this settings file, and its record is readable.
    package init?(_ settings: NodeSettings, settingsPath: String?) {
        let name = "henge.toml"
        guard !settings.isGateway, let path = settingsPath, ("/" + path).hasSuffix("/" + name) else { return nil }
        let home = Files.absolute(path.dropLast(name.count) + ".")
        (recordPath, directory) = (home + "/henge.setup.json", "\(settings.dataDirectory)/\(Self.directoryName)")
        guard let record = try? Installation.Record.read(recordPath) else { return nil }
        cluster = record.cluster
        let copies = Self.copies(in: directory)
        for file in Self.shared {
            let installed = Files.absolute("\(home)/\(file.rawValue)")
            let paths = settings.files.map(\.path).filter { Files.absolute($0) == installed }
            guard !paths.isEmpty else { continue }
            let written = record.files[file.rawValue]
            var entry = Entry(file: file, paths: paths, written: written, revision: record.revision(of: file))
            for copy in copies where copy.name == file.rawValue && copy.revision > entry.revision {
                (entry.revision, entry.copyPath) = (copy.revision, copy.path)
                // An unreadable copy fails the start, because the installed file is known to be outdated.
                entry.isReplaced = (try? Files.bytes(copy.path))?.sha256 != written
            }
            entries.append(entry)
        }
    }

    private static func copies(in directory: String) -> [(name: String, revision: Int, path: String)] {
        ((try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []).compactMap { name in
            let parts = name.split(separator: ".", maxSplits: 1)
            guard parts.count == 2, let revision = Int(parts[0]) else { return nil }
            return (String(parts[1]), revision, "\(directory)/\(name)")
        }
    }

    /// By the files' names.
    package var revisions: [String: Int] {
        Dictionary(entries.map { ($0.file.rawValue, $0.revision) }) { one, _ in one }
    }

    /// The copies that the node uses, by the paths in its settings.
    package var replacements: [String: String] {
        let pairs = entries.filter(\.isReplaced).flatMap { entry in entry.paths.map { ($0, entry.pathInUse) } }
        return Dictionary(pairs) { one, _ in one }
    }

    /// A sentence for each edit that has no effect.
    package var warnings: [String] {
        entries.filter { $0.isReplaced && $0.isEdited }.map {
            """
            \($0.paths[0]) was edited, but the node uses the cluster's newer \($0.pathInUse): make the change in the \
            directory of 'henge init', and install its bundle
            """
        }
    }

    /// The valid files that are newer than a member's. A certificate that the operator has put here is for this host only.
    package func offers(newerThan revisions: [String: Int]) -> [String: Offer] {
        var offers: [String: Offer] = [:]
        for entry in entries where entry.revision > revisions[entry.file.rawValue] ?? .max {
            guard entry.file != .certificate || entry.isReplaced || !entry.isEdited,
                let text = try? CommandContext.readFile(entry.pathInUse, bytesMax: CommandContext.accessFileBytesMax),
                !text.isEmpty, (try? entry.file.check(text, name: entry.pathInUse)) != nil
            else { continue }
            offers[entry.file.rawValue] = Offer(revision: entry.revision, text: text)
        }
        return offers
    }

    /// Stores a member's file as a copy, if it is newer. The next value of this type has it.
    ///
    /// - Returns: a warning if the file is declined, because replacing an edited one could undo a revocation.
    package func store(_ offer: Offer, as name: String) throws -> String? {
        guard let entry = entries.first(where: { $0.file.rawValue == name }), offer.revision > entry.revision else {
            return nil
        }
        let content = Array(offer.text.utf8)
        if !entry.isReplaced, entry.isEdited, content.sha256 != entry.written {
            if try Files.bytes(entry.paths[0]) == content { return nil }
            return """
                the cluster has a newer '\(name)', but \(entry.paths[0]) was edited here and stays in use: run \
                'henge setup' with the present bundle on this machine
                """
        }
        try entry.file.check(offer.text, name: name)
        try WholeFile.makeDirectory(directory, mode: 0o700)
        try WholeFile.replace("\(directory)/\(offer.revision).\(name)", with: content, mode: 0o600)
        return nil
    }

    /// Removes the copies that this value does not have.
    package func removeOtherCopies() {
        for copy in Self.copies(in: directory) where !entries.contains(where: { $0.copyPath == copy.path }) {
            try? Files.remove(copy.path)
        }
    }

    /// A warning for the operator who has just installed a bundle of that revision; nil if the node uses its files.
    func outdatedWarning(revision: Int) -> String? {
        let newer = entries.filter { $0.isReplaced && $0.revision > revision }
        guard let newest = newer.map(\.revision).max() else { return nil }
        return """
            the bundle has revision \(revision), so the node uses the cluster's \
            \(newer.map(\.file.rawValue).joined(separator: ", ")) of revision \(newest); if the directory of 'henge init' \
            is from a backup and this bundle is to win, set "revision" in \(Inventory.fileName) to \(newest), remove \
            node.bundle, and run 'henge init'
            """
    }
}
