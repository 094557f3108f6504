import Accounts
import ClusterCore
import Encryption
import FoundationEssentials
import Glibc
import HengeCommands
import Settings

/// The directory of `henge init`. Changes stay in memory until `save`.
///
/// Its files are the source of the bundles, and operators may edit them. A change touches only the lines that it concerns,
/// and never a settings file.
struct ClusterDirectory {
    typealias File = SetupBundle.File

    static let tokenName = "admin.token"
    static let authorityKeyName = "ca.key"
    private static let (certificateDays, authorityDays) = (730, 3650)

    let path: String
    var inventory: Inventory
    /// As it is on disk; nil for a new cluster.
    private let saved: Inventory?
    /// The files to write, by their paths in the directory.
    var changed: [String: String] = [:]
    private var removedApplications: [String] = []
    private var removedFiles: [String] = []

    /// Reads the directory, or prepares a new cluster if it has none. It need not exist yet.
    ///
    /// - Parameter port: nil for the cluster's own, or the default.
    init(path: String, port: Int?) throws {
        let stored: Inventory? = try Files.decoded("\(path)/\(Inventory.fileName)", remedy: "restore it from a backup")
        try stored?.validate()
        let names = (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []
        guard stored != nil || names.allSatisfy({ $0 == ".\(Inventory.fileName).tmp" }) else {
            throw CommandError(
                .usage,
                "\(path) is not empty, and has no \(Inventory.fileName) of 'henge init': pass another --directory"
            )
        }
        // An interrupted first run has handed out nothing, so it starts again.
        saved = stored?.revision == 0 ? nil : stored
        inventory = saved ?? Inventory(port: port ?? Inventory.defaultPort)
        self.path = path
        if let port, port != inventory.port {
            throw CommandError(.usage, "--port is for a new cluster; this one has \(inventory.port)")
        }
    }

    var isNew: Bool { saved == nil }

    /// Nil for an application of `henge app add`, whose password only its hosts know.
    func password(of application: String) throws -> String? {
        let text = try read("apps/\(application)/password").trimmed
        return text.isEmpty ? nil : text
    }

    func certificateExpiry() throws -> Int { try certificate(.certificate).expiry }

    mutating func apply(_ change: Inventory.NameChange) throws {
        let seeds = inventory.seeds
        try inventory.apply(change)
        if isNew { return try create() }
        guard inventory.seeds != seeds else { return }
        var outdated: [String: [String]] = [:]
        for application in [nil] + inventory.applications {
            let name = Self.settingsName(of: application)
            let file = try SettingsFile(name: "\(path)/\(name)", text: read(name))
            outdated[name] = Self.seeds(of: try file.resolved(isGateway: application != nil))
        }
        inventory.outdatedSeeds = outdated
    }

    private static func seeds(of settings: NodeSettings) -> [String] { settings.seeds.map(\.description).sorted() }

    private static func settingsName(of application: String?) -> String {
        name(application == nil ? .nodeSettings : .gatewaySettings, of: application)
    }

    /// Adds what later runs have changed to the settings of a bundle.
    private func adjust(_ file: inout SettingsFile, of application: String?) throws {
        let given = try file.resolved(isGateway: application != nil)
        if inventory.outdatedSeeds?[Self.settingsName(of: application)] == Self.seeds(of: given) {
            file.set("cluster.seeds", to: .list(inventory.seeds))
        }
        if application == nil, inventory.group != nil, !file.has("cluster.forget-after") {
            file.set("cluster.forget-after", to: .string(Inventory.forgetAfter))
        }
    }

    private mutating func create() throws {
        let token = Tokens.text(of: .random(Tokens.bytes))
        changed = [
            File.nodeSettings.rawValue: inventory.nodeSettings,
            File.clusterKey.rawValue: ClusterKeyText.text(of: Self.newKey()) + "\n",
            File.users.rawValue: "# Client users: USER TENANT RIGHTS HASH. 'henge user' edits this file.\n",
            File.gateways.rawValue:
                "# Keys of gateways: NAME TENANTS RIGHTS KEY. 'henge gateway-key' edits this file.\n",
            File.tokens.rawValue: "# Tokens for the admin port: NAME ROLE HASH. 'henge token' edits this file.\n"
                + "\(TokenHolder(name: "admin", role: .admin, token: token))\n",
            Self.tokenName: token + "\n",
            Self.authorityKeyName: try PrivateKey().pem(),
        ]
    }

    /// False if the operator has put a certificate of another CA there.
    func hasOwnCertificate() throws -> Bool {
        try isNew || !Files.exists("\(path)/\(File.certificate.rawValue)")
            || certificate(.certificate).isSigned(by: signer())
    }

    /// Gives the nodes a new key, and a certificate for all their names.
    mutating func issueCertificate() throws {
        let (signer, key) = (try signer(), try PrivateKey())
        let present = try isNew ? nil : authorities().first { $0.isSigned(by: signer) } ?? certificate(.authority)
        try present?.require(signer)
        let lasting = present.flatMap { $0.expiry < time(nil) + 2 * Self.certificateDays * 86_400 ? nil : $0 }
        // The CA keeps its name and key, so clients can trust its previous certificate until that expires.
        let authority = try lasting ?? Self.authority(named: present?.name ?? authorityName, key: signer)
        if lasting == nil { try trust(authority) { $0 == authority.name } }
        let issued = try Certificate(
            name: inventory.name,
            .server(hosts: inventory.certifiedNames, issuer: authority),
            key: key,
            signedBy: signer,
            days: Self.certificateDays
        )
        changed[File.certificate.rawValue] = try issued.pem() + key.pem()
    }

    /// The name of the first CA. Those of its successors begin with it.
    var authorityName: String { "\(inventory.name) CA" }

    static func authority(named name: String, key: PrivateKey) throws -> Certificate {
        try Certificate(name: name, .authority, key: key, signedBy: key, days: authorityDays)
    }

    /// Adds a CA to `ca.pem`.
    mutating func trust(_ authority: Certificate, replacing isReplaced: (_ name: String) -> Bool) throws {
        let kept = try isNew ? [] : authorities().filter { !isReplaced($0.name) }
        changed[File.authority.rawValue] = try (kept + [authority]).map { try $0.pem() }.joined()
    }

    private func authorities() throws -> [Certificate] {
        try Certificate.all(pem: read(File.authority.rawValue), name: "\(path)/\(File.authority.rawValue)")
    }

    private func signer() throws -> PrivateKey {
        try PrivateKey(pem: read(Self.authorityKeyName), name: "\(path)/\(Self.authorityKeyName)")
    }

    /// See `Inventory.leakedKeys`.
    mutating func noteLeak(of keys: [String]?) { inventory.leakedKeys = keys }

    mutating func write(_ text: String, to name: String) { changed[name] = text }

    mutating func remove(file name: String) { removedFiles.append(name) }

    mutating func add(application name: String) throws {
        // An interrupted run may have left the application's lines. Any others are the operator's.
        let isLeftOver = Files.exists("\(path)/apps/\(name)")
        for file in [File.users, .gateways] {
            let lines = try lines(of: file)
            guard isLeftOver || !lines.contains(where: { AccessLine.fields($0).first == name[...] }) else {
                throw CommandError(
                    .usage,
                    "\(path)/\(file.rawValue) has an entry \(name) already: remove it, or choose another name"
                )
            }
        }
        let secrets = try ApplicationSecrets(for: name)
        for (file, line) in [(File.users, secrets.userLine), (.gateways, secrets.gatewayLine)] {
            try replaceLines(of: file, with: [line]) { $0.first == name[...] }
        }
        changed["apps/\(name)/password"] = secrets.password + "\n"
        changed[Self.name(.gatewayKey, of: name)] = secrets.gatewayKey + "\n"
        changed[Self.name(.gatewaySettings, of: name)] = try inventory.add(application: name)
        try recordAddition(of: name, secrets)
    }

    /// Also revokes the users and gateway keys that the operator has added for its tenant alone.
    mutating func remove(application name: String) throws {
        guard inventory.applications.contains(name) || Files.exists("\(path)/apps/\(name)") else {
            let known = inventory.applications.isEmpty ? "none" : inventory.applications.joined(separator: ", ")
            throw CommandError(.usage, "the cluster has no application \(name); it has \(known)")
        }
        for file in [File.users, .gateways] {
            try replaceLines(of: file, with: []) { $0.prefix(2).contains(name[...]) }
        }
        try recordRemoval(of: name)
        inventory.remove(application: name)
        removedApplications.append(name)
    }

    /// Checks all files, and then writes the changes and the bundles that differ.
    ///
    /// - Returns: all bundles, the nodes' first, and whether each one is new.
    mutating func save() throws -> [(bundle: SetupBundle, isNew: Bool)] {
        try recordEditedLines()
        let bundles = try ([nil] + inventory.applications).map { application in
            let made = try bundle(for: application)
            let present = try? SetupBundle(reading: "\(path)/\(made.fileName)")
            return (bundle: made, isNew: present?.hasContent(of: made) != true)
        }
        for application in inventory.applications { _ = try password(of: application) }
        let inventoryPath = "\(path)/\(Inventory.fileName)"
        if isNew {
            guard chmod(path, 0o700) == 0 else {
                throw CommandError(.usage, "cannot make \(path) private: pass a --directory that belongs to you")
            }
            try Files.write(Files.json(inventory), to: inventoryPath)
        }
        // An application's directory comes first and goes last, because it marks the lines that a run may replace.
        if !inventory.applications.isEmpty { try Files.makeDirectory("\(path)/apps") }
        for application in inventory.applications { try Files.makeDirectory("\(path)/apps/\(application)") }
        for (name, text) in changed.sorted(by: { $0.key < $1.key }) {
            try Files.write(Array(text.utf8), to: "\(path)/\(name)")
        }
        if isNew || bundles.contains(where: \.isNew) { inventory.revision += 1 }
        if inventory != saved { try Files.write(Files.json(inventory), to: inventoryPath) }
        for (bundle, isNew) in bundles where isNew {
            try Files.write(bundle.archive(unixSeconds: time(nil)), to: "\(path)/\(bundle.fileName)")
        }
        for application in removedApplications {
            try Files.remove("\(path)/\(SetupBundle.fileName(application: application))")
            try Files.remove("\(path)/apps/\(application)")
        }
        for name in removedFiles { try Files.remove("\(path)/\(name)") }
        return bundles
    }

    private func bundle(for application: String?) throws -> SetupBundle {
        let manifest = SetupBundle.Manifest(
            cluster: inventory.name,
            revision: inventory.revision + 1,
            application: application,
            nodes: application == nil ? inventory.nodes : nil,
            group: application == nil ? inventory.group : nil
        )
        func adjusted(_ file: inout SettingsFile) throws { try adjust(&file, of: application) }
        return try SetupBundle(manifest, adjust: adjusted) { file in
            let name = Self.name(file, of: application)
            if file == .users, let application { return ("\(path)/\(name)", try users(of: application)) }
            return ("\(path)/\(name)", try read(name))
        }
    }

    /// The users file of an application's gateways: the nodes' users of its tenant, except one that needs no login.
    private func users(of application: String) throws -> String {
        let own = try lines(of: .users).filter { line in
            let fields = AccessLine.fields(line)
            return fields.dropFirst().first == application[...] && fields.first != Users.defaultName[...]
        }
        return "# The users of \(application), from the file 'users' in the directory of 'henge init'.\n"
            + own.map { $0 + "\n" }.joined()
    }

    static func name(_ file: File, of application: String?) -> String {
        guard let application, file != .authority, file != .users else { return file.rawValue }
        return "apps/\(application)/\(file.rawValue)"
    }

    static func newKey() -> ClusterKey {
        var random = SystemRandomNumberGenerator()
        return ClusterKey(using: &random)
    }

    func read(_ name: String) throws -> String {
        if let text = changed[name] { return text }
        guard try Files.bytes("\(path)/\(name)") != nil else {
            throw CommandError(.usage, "\(path)/\(name) is missing: restore it; nothing was changed")
        }
        let text = try TextFile.read("\(path)/\(name)")
        // A failed copy would otherwise lock everybody out of all nodes.
        guard !text.isEmpty || ![File.users, .tokens, .gateways].contains(where: { $0.rawValue == name }) else {
            throw CommandError(
                .usage,
                "\(path)/\(name) is empty: restore it, or write a comment into it if that is intended"
            )
        }
        return text
    }

    private func certificate(_ file: File) throws -> Certificate {
        try Certificate(pem: read(file.rawValue), name: "\(path)/\(file.rawValue)")
    }

    func lines(of file: File) throws -> [Substring] {
        let lines = try read(file.rawValue).split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        return lines.last == "" ? lines.dropLast() : lines
    }

    mutating func replaceLines(
        of file: File,
        with added: [String],
        where isReplaced: (_ fields: [Substring]) -> Bool
    ) throws {
        let kept = try lines(of: file).filter { !isReplaced(AccessLine.fields($0)) }.map(String.init)
        changed[file.rawValue] = (kept + added).joined(separator: "\n") + "\n"
    }
}

extension String {
    fileprivate var trimmed: String {
        String(drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed())
    }
}
