import ClusterCore
import Encryption
import FoundationEssentials
import Glibc
import HengeCommands
import Settings

/// The directory of `henge init`. Changes stay in memory until `save`.
///
/// Its files are the source of the bundles. Operators may edit the settings files, which no run changes.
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
    var removedFiles: [String] = []

    /// Reads the directory, or prepares a new cluster if it has none. It need not exist yet.
    ///
    /// - Parameter port: nil for the cluster's own, or the default.
    init(path: String, port: Int? = nil) throws {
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
        changed = [
            File.nodeSettings.rawValue: inventory.nodeSettings,
            File.clusterKey.rawValue: ClusterKeyText.text(of: Self.newKey()) + "\n",
            Self.authorityKeyName: try PrivateKey().pem(),
        ]
    }

    /// Fills a new directory from the nodes' bundle. The key of its CA is lost, so a `Revocation` has to bring a new CA.
    mutating func recover(from bundle: SetupBundle) throws {
        inventory = try Inventory(recovering: bundle)
        for (file, text) in bundle.files { changed[file.rawValue] = text }
        inventory.standInSettings = [:]
        if let list = try list() { try adopt(list) }
        inventory.leakedKeys = []
        try Revocation.addAuthority(to: &self)
    }

    /// False if the operator has put a certificate of another CA there.
    func hasOwnCertificate() throws -> Bool {
        try !has(File.certificate.rawValue) || certificate(.certificate).issuer.hasPrefix(authorityName)
    }

    /// Gives the nodes a new key, and a certificate for all their names.
    mutating func issueCertificate() throws {
        guard has(Self.authorityKeyName) || inventory.leakedKeys == nil else {
            throw CommandError(
                .refused,
                "the CA's key is lost: give ca.pem to all TLS clients, and run 'henge init --revoke finish' first"
            )
        }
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
        let kept =
            try isNew && changed[File.authority.rawValue] == nil ? [] : authorities().filter { !isReplaced($0.name) }
        changed[File.authority.rawValue] = try (kept + [authority]).map { try $0.pem() }.joined()
    }

    private func authorities() throws -> [Certificate] {
        try Certificate.all(pem: read(File.authority.rawValue), name: "\(path)/\(File.authority.rawValue)")
    }

    private func signer() throws -> PrivateKey {
        try PrivateKey(pem: read(Self.authorityKeyName), name: "\(path)/\(Self.authorityKeyName)")
    }

    /// Checks all files, and then writes the changes and the bundles that differ.
    ///
    /// - Returns: all bundles, the nodes' first, and whether each one is new.
    mutating func save() throws -> [(bundle: SetupBundle, isNew: Bool)] {
        for (application, hash) in inventory.standInSettings ?? [:] {
            let text = try? read(Self.settingsName(of: application))
            if Array((text ?? "").utf8).sha256 != hash { inventory.standInSettings?[application] = nil }
        }
        let revision = Inventory.nextRevision(after: inventory.revision)
        let bundles = try ([nil] + inventory.applications).map { application in
            let made = try bundle(for: application, revision: revision)
            let present = try? SetupBundle(reading: "\(path)/\(made.fileName)")
            return (bundle: made, isNew: present?.hasContent(of: made) != true)
        }
        let inventoryPath = "\(path)/\(Inventory.fileName)"
        // A run with sudo must not lock the user out of their own directory.
        var access = Files.Access.private
        if let user = Files.sudoUser, Files.belongs(path, to: user) { access.owner = user }
        if isNew {
            guard chmod(path, 0o700) == 0 else {
                throw CommandError(.usage, "cannot make \(path) private: pass a --directory that belongs to you")
            }
            try Files.write(Files.json(inventory), to: inventoryPath, access)
        }
        for application in inventory.applications {
            for directory in ["\(path)/apps", "\(path)/apps/\(application)"] {
                let isMissing = !Files.exists(directory)
                try Files.makeDirectory(directory)
                if isMissing, let owner = access.owner { _ = lchown(directory, owner, .max) }
            }
        }
        for (name, text) in changed.sorted(by: { $0.key < $1.key }) {
            try Files.write(Array(text.utf8), to: "\(path)/\(name)", access)
        }
        if isNew || bundles.contains(where: \.isNew) { inventory.revision = revision }
        if inventory != saved { try Files.write(Files.json(inventory), to: inventoryPath, access) }
        for (bundle, isNew) in bundles where isNew {
            try Files.write(bundle.archive(unixSeconds: time(nil)), to: "\(path)/\(bundle.fileName)", access)
        }
        for name in removedFiles { try Files.remove("\(path)/\(name)") }
        return bundles
    }

    private func bundle(for application: String?, revision: Int) throws -> SetupBundle {
        var manifest = SetupBundle.Manifest(
            cluster: inventory.name,
            revision: revision,
            application: application,
            nodes: application == nil ? inventory.nodes : nil,
            group: application == nil ? inventory.group : nil
        )
        if let application, inventory.standInSettings?[application] != nil {
            manifest.keepsSettings = true
            if inventory.outdatedSeeds != nil { manifest.replacesSeeds = true }
        }
        func adjusted(_ file: inout SettingsFile) throws { try adjust(&file, of: application) }
        return try SetupBundle(manifest, adjust: adjusted) { file in
            let name = Self.name(file, of: application)
            if file == .users, let application { return ("\(path)/\(name)", try formerUsers(of: application)) }
            let isFormer = file == .access && !has(name) && (application != nil || has(File.users.rawValue))
            return ("\(path)/\(name)", isFormer ? "" : try read(name))
        }
    }

    static func name(_ file: File, of application: String?) -> String {
        guard let application, file != .authority, file != .users else { return file.rawValue }
        return "apps/\(application)/\(file.rawValue)"
    }

    static func newKey() -> ClusterKey {
        var random = SystemRandomNumberGenerator()
        return ClusterKey(using: &random)
    }

    func has(_ name: String) -> Bool {
        changed[name] != nil || (Files.exists("\(path)/\(name)") && !removedFiles.contains(name))
    }

    func read(_ name: String) throws -> String {
        if let text = changed[name] { return text }
        guard try Files.bytes("\(path)/\(name)") != nil else {
            throw CommandError(.usage, "\(path)/\(name) is missing: restore it; nothing was changed")
        }
        return try TextFile.read("\(path)/\(name)")
    }

    private func certificate(_ file: File) throws -> Certificate {
        try Certificate(pem: read(file.rawValue), name: "\(path)/\(file.rawValue)")
    }
}
