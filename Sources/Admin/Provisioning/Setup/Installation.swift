import ClusterCore
import HengeCommands
import Settings

/// What installing a bundle changes on this machine. Making one changes nothing.
struct Installation {
    /// What the previous run has installed. It is written last, so an interrupted run leaves the previous one.
    struct Record: Codable, Equatable {
        var cluster: String
        /// The highest that has been installed.
        var revision: Int
        /// The node's host; nil for a gateway.
        var node: String?
        /// The SHA-256 of each file as it was written, by its name in the bundle.
        var files: [String: String]
        /// The files that were kept or are from an older bundle, with their revisions.
        var olderFiles: [String: Int]?
        /// The group of a gateway's `ClientSocket`.
        var socketGroup: UInt32?
        /// The last value of `--zone`, which takes the place of the bundle's setting.
        var zone: String?

        static func read(_ path: String) throws -> Record? {
            try Files.decoded(path, remedy: "remove it, and 'henge setup' asks about each file")
        }

        /// The revision of the newest bundle whose file was installed.
        func revision(of name: String) -> Int { olderFiles?[name] ?? revision }
    }

    /// What happens to one file.
    struct Step {
        enum Action: Equatable {
            case none
            case create
            case update
            /// The content is right, but the owner, group or mode is not.
            case restrict
            /// Only the operator can decide, for this reason.
            case ask(String)
            /// The operator has chosen the bundle's file.
            case replace
            /// The operator has chosen the present file, or it is an access file of release 0.7, which no bundle changes.
            case keep
        }

        let file: SetupBundle.File
        let path: String
        let access: Files.Access
        let content: [UInt8]
        let present: [UInt8]?
        /// The present file has the wanted settings, and is the `content`, but may have been edited.
        let isReformatted: Bool
        fileprivate(set) var action: Action

        /// Where a replaced file is kept.
        var backupPath: String { path + ".replaced" }
    }

    let socket: ClientSocket?
    private let instance: Instance
    private let previous: Record?
    private var record: Record
    private(set) var steps: [Step] = []

    /// Throws if the machine has this node or gateway for another cluster.
    ///
    /// - Parameter zone: nil keeps that of the previous run, and an empty one removes it.
    init(
        _ bundle: SetupBundle,
        into instance: Instance,
        previous: Record?,
        node: LocalNode?,
        socket: ClientSocket?,
        zone: String?
    ) throws {
        let manifest = bundle.manifest
        (self.instance, self.previous, self.socket) = (instance, previous, socket)
        record = Record(cluster: manifest.cluster, revision: manifest.revision, node: node?.host, files: [:])
        record.socketGroup = socket?.group.id
        record.zone = zone == "" ? nil : zone ?? previous?.zone
        if let previous, previous.cluster != manifest.cluster {
            throw CommandError(
                .refused,
                """
                the bundle is for the cluster \(manifest.cluster), but \(instance.title) here belongs to \
                \(previous.cluster); nothing was changed; to move it, stop it and remove \(instance.recordPath)\
                \(instance.application == nil ? " and its data directory" : "")
                """
            )
        }
        let kept = manifest.keepsSettings == true && previous != nil ? Self.file(at: instance.settingsPath) : nil
        var settings = kept ?? instance.settingsFile(of: bundle, node: node, socket: socket)
        if kept != nil {
            settings.set("cluster.gateway-key-file", to: .string(instance.path(of: .gatewayKey)))
            if manifest.replacesSeeds == true {
                settings.set("cluster.seeds", to: .list(bundle.settings.seeds.map { $0.description }))
            }
            try socket?.applyGivenGroup(to: &settings)
            if previous?.zone != nil { settings.remove("zone") }
        }
        if let zone = record.zone { settings.set("zone", to: .string(zone)) }
        for (file, text) in bundle.files {
            let path = instance.path(of: file)
            let present = try Files.bytes(path)
            var content = Array((file.isSettings ? settings.generatedText : text).utf8)
            let isReformatted =
                file.isSettings && (present != content || kept != nil)
                && Self.file(at: path)?.isEquivalent(to: settings) == true
            if isReformatted, let present { content = present }
            // Applications verify the nodes with the CA's certificate.
            let access = file == .authority ? Files.Access(mode: 0o644) : instance.secret
            var step = Step(
                file: file,
                path: path,
                access: access,
                content: content,
                present: present,
                isReformatted: isReformatted,
                action: .none
            )
            step.action = action(for: step)
            steps.append(step)
        }
    }

    private static func file(at path: String) -> SettingsFile? {
        try? SettingsFile(name: path, text: TextFile.read(path))
    }

    private func action(for step: Step) -> Step.Action {
        guard let present = step.present else { return .create }
        if present == step.content { return Files.has(step.access, step.path) ? .none : .restrict }
        if previous != nil, SetupBundle.File.former.contains(step.file) { return .keep }
        guard let previous, let written = previous.files[step.file.rawValue] else {
            let isSample = SettingsFile.isUnusedSample((try? TextFile.read(step.path)) ?? "")
            return isSample ? .update : .ask("was not written by 'henge setup'")
        }
        guard present.sha256 == written else { return .ask("has changed since 'henge setup' wrote it") }
        // An older bundle may still have a key that has been revoked.
        return record.revision < previous.revision ? .ask("is from a newer bundle than this one") : .update
    }

    func changes(_ file: SetupBundle.File) -> Bool {
        steps.contains { $0.file == file && $0.action != .keep && $0.present != $0.content }
    }

    /// Answers the open questions.
    mutating func decide(_ replaces: (_ path: String, _ reason: String) throws -> Bool) rethrows {
        for (index, step) in steps.enumerated() {
            if case .ask(let reason) = step.action {
                steps[index].action = try replaces(step.path, reason) ? .replace : .keep
            }
        }
    }

    /// The settings that the process has afterwards. Throws if it would not start with them.
    func settings(on host: HostFacts) throws -> NodeSettings {
        let text = try steps.last.map {
            try $0.action == .keep || $0.isReformatted
                ? TextFile.read($0.path) : String(decoding: $0.content, as: UTF8.self)
        }
        return try instance.settings(text ?? "", on: host)
    }

    /// Throws if the data directory is that of a node with another key, which would never join the bundle's cluster.
    func requireOwnData(_ settings: NodeSettings) throws {
        guard previous == nil, let key = steps.first(where: { $0.file == .clusterKey }), key.present != key.content,
            Files.exists(settings.dataDirectory + "/node.json")
        else { return }
        throw CommandError(
            .refused,
            """
            \(settings.dataDirectory) has the data of a node that 'henge setup' did not install; nothing was changed; to \
            replace that node, drain or stop it, and remove the directory
            """
        )
    }

    /// Writes the files, and reports each step when it is done.
    mutating func carryOut(report: (Step) -> Void) throws {
        for step in steps {
            switch step.action {
            case .ask: preconditionFailure("\(step.path) is undecided")
            case .none, .keep: break
            case .create, .update, .restrict: try Files.write(step.content, to: step.path, step.access)
            case .replace:
                try Files.write(step.present ?? [], to: step.backupPath)
                try Files.write(step.content, to: step.path, step.access)
            }
            let name = step.file.rawValue
            record.files[name] =
                step.action == .keep || step.isReformatted ? previous?.files[name] : step.content.sha256
            report(step)
        }
        let revisions = steps.map { ($0.file.rawValue, revision(after: $0)) }
        record.revision = max(record.revision, previous?.revision ?? 0)
        let older = revisions.filter { $1 < record.revision }
        record.olderFiles = older.isEmpty ? nil : Dictionary(uniqueKeysWithValues: older)
        // The node reads the record; see `InstalledFiles`.
        guard record != previous || !Files.has(instance.secret, instance.recordPath) else { return }
        try Files.write(Files.json(record), to: instance.recordPath, instance.secret)
    }

    private func revision(after step: Step) -> Int {
        let before = previous?.revision(of: step.file.rawValue) ?? 0
        // A higher revision would put such a file in the place of a newer copy; see `InstalledFiles`.
        if step.action == .keep || (previous != nil && SetupBundle.File.former.contains(step.file)) { return before }
        return previous?.files[step.file.rawValue] == step.content.sha256
            ? max(before, record.revision) : record.revision
    }
}
