import Accounts
import ClusterCore
import FoundationEssentials
import HengeCommands
import Settings

/// The files for one kind of host: for all nodes, or for the hosts of one application. A value has passed all checks.
struct SetupBundle {
    /// What a bundle is for.
    struct Manifest: Codable, Equatable {
        var format = SetupBundle.format
        var cluster: String
        /// Higher in a later bundle of the same cluster; see `Inventory.nextRevision`.
        var revision: Int
        /// Nil in the nodes' bundle.
        var application: String?
        /// The nodes' hosts; nil in an application's bundle.
        var nodes: [String]?
        /// With a group, any machine may install the nodes' bundle.
        var group: String?
        /// True if its settings are only for a first installation, because its author did not know the gateways' settings.
        var keepsSettings: Bool?
        /// True if a gateway that keeps its settings still takes the bundle's seeds, because they have changed.
        var replacesSeeds: Bool?
    }

    /// The files, by their names in a bundle and in the directory of `henge init`.
    enum File: String {
        case nodeSettings = "node.toml"
        case clusterKey = "cluster.key"
        /// The list with which a new cluster begins. In an application's bundle it is empty, and makes its gateways follow the list.
        case access
        /// Bundles of release 0.7 have these three instead.
        case users
        case tokens
        case gateways
        /// The certificate and its key share a file, so that a node never reads one without the other.
        case certificate = "node.pem"
        case authority = "ca.pem"
        case gatewaySettings = "gateway.toml"
        case gatewayKey = "gateway.key"

        // The settings come last, so that they are installed after the files that they name.
        static let ofNodes: [File] = [.authority, .certificate, .clusterKey, .access] + former + [.nodeSettings]
        static let ofApplications: [File] = [.authority, .gatewayKey, .access, .users, .gatewaySettings]
        static let former: [File] = [.tokens, .users, .gateways]

        var isSettings: Bool { self == .nodeSettings || self == .gatewaySettings }

        /// Throws if a process would refuse that content. Settings are checked elsewhere.
        func check(_ text: String, name: String) throws {
            do {
                switch self {
                case .nodeSettings, .gatewaySettings: break
                case .clusterKey, .gatewayKey: _ = try ClusterKeyText.read(name, text)
                case .access: _ = try ApplicationList(file: text, name: name)
                case .users: _ = try Users(text)
                case .tokens: _ = try Tokens(text)
                case .gateways: _ = try GatewayKeys(text)
                case .certificate: try Certificate(pem: text, name: name).require(PrivateKey(pem: text, name: name))
                case .authority:
                    _ = try Certificate(pem: text, name: name)
                    if text.contains("PRIVATE KEY") {
                        throw CommandError(.usage, "\(name) has a private key: remove it")
                    }
                }
            } catch let error as UsersError {
                throw CommandError(.usage, "\(name), \(error)")
            }
        }
    }

    private static let format = 1
    private static let (manifestName, sumsName) = ("bundle.json", "SHA256SUMS")

    let manifest: Manifest
    let files: [(file: File, text: String)]
    /// The settings file, which `files` has in its plain form.
    let settingsFile: SettingsFile
    /// What the settings file says, on any host.
    let settings: NodeSettings

    /// Throws if a node or gateway would refuse one of the files.
    ///
    /// - Parameters:
    ///   - adjust: changes the settings.
    ///   - read: returns a file's text, and its name for errors. The text of a missing `access` is empty.
    init(
        _ manifest: Manifest,
        adjust: (inout SettingsFile) throws -> Void = { _ in },
        read: (File) throws -> (name: String, text: String)
    ) throws {
        let isGateway = manifest.application != nil
        let (settingsName, settingsText) = try read(isGateway ? .gatewaySettings : .nodeSettings)
        var settingsFile = try SettingsFile(name: settingsName, text: settingsText)
        try adjust(&settingsFile)
        let settings = try settingsFile.resolved(isGateway: isGateway)
        let hasList = try !read(.access).text.isEmpty
        try Self.requireProtection(settings, hasList: hasList, name: settingsName)
        var files: [(file: File, text: String)] = []
        for file in isGateway ? File.ofApplications : File.ofNodes {
            if hasList ? File.former.contains(file) : file == .access { continue }
            // The gateways of release 0.6 have no users.
            if isGateway, file == .users, settings.usersFile != file.rawValue { continue }
            let (name, text) = try read(file)
            // `henge app add` has no CA for a cluster that was set up by hand.
            if isGateway, file == .authority, text.isEmpty { continue }
            try file.check(text, name: name)
            files.append((file, file.isSettings ? settingsFile.generatedText : text))
        }
        (self.manifest, self.files, self.settingsFile, self.settings) = (manifest, files, settingsFile, settings)
    }

    /// An empty or truncated file is valid TOML, but its process would not use the bundle's users or key.
    private static func requireProtection(_ settings: NodeSettings, hasList: Bool, name: String) throws(CommandError) {
        func require(_ isMet: Bool, _ key: String, _ file: File, under section: String) throws(CommandError) {
            guard !isMet else { return }
            throw CommandError(
                .usage,
                "\(name) does not set \(section).\(key): restore the file, or add \(key) = \"\(file.rawValue)\" under [\(section)]"
            )
        }
        if settings.isGateway {
            let hasTenant = hasList || settings.usersFile != nil || !settings.tenantListeners.isEmpty
            try require(hasTenant, "users-file", .users, under: "client")
            return try require(settings.gatewayKeyFile != nil, "gateway-key-file", .gatewayKey, under: "cluster")
        }
        let needsCertificates = settings.tlsClientAuthority != nil && settings.clientListen.isEmpty
        try require(hasList || settings.usersFile != nil || needsCertificates, "users-file", .users, under: "client")
        try require(settings.clusterKeyFile != nil, "key-file", .clusterKey, under: "cluster")
    }

    init(reading path: String) throws {
        guard let archive = try Files.bytes(path, mayBePipe: true) else {
            throw CommandError(.usage, "cannot read \(path): no such file")
        }
        do {
            try self.init(members: BundleArchive.unpack(archive))
        } catch {
            throw CommandError(
                .usage,
                "cannot use \(path): \(error); nothing was changed; if need be, copy the bundle again from the directory of 'henge init'"
            )
        }
    }

    private init(members: [String: [UInt8]]) throws {
        func fault(_ text: String) -> CommandError { CommandError(.usage, text) }
        guard let described = members[Self.manifestName], let sums = members[Self.sumsName] else {
            let inner = members.keys.sorted().first { $0.hasSuffix(Self.fileName(application: "")) }
            throw fault(
                inner.map { "it is an archive that contains '\($0)': extract that" }
                    ?? "it is not a bundle of 'henge init'"
            )
        }
        let lines = Set(String(decoding: sums, as: UTF8.self).split(separator: "\n").map(String.init))
        let actual = members.filter { $0.key != Self.sumsName }.sorted { $0.key < $1.key }
        for (name, content) in actual where !lines.contains(Self.sumLine(name, content)) {
            throw fault("'\(name)' does not match \(Self.sumsName)")
        }
        guard let manifest = try? JSONDecoder().decode(Manifest.self, from: Data(described)),
            manifest.format == Self.format
        else { throw fault("its format is unknown to this release of henge") }
        if let application = manifest.application { try Names.checkApplication(application) }
        // An IPv6 address has several valid texts.
        for host in manifest.nodes ?? [] where try Names.host(host) != host && IPAddress(host) == nil {
            throw fault("invalid node '\(host)'")
        }
        try self.init(manifest) { file in
            if file == .access || (file == .authority && manifest.application != nil), members[file.rawValue] == nil {
                return (file.rawValue, "")
            }
            guard let content = members[file.rawValue] else { throw fault("it lacks \(file.rawValue)") }
            return (file.rawValue, try TextFile.decode(content, name: file.rawValue))
        }
        for (name, _) in actual where name != Self.manifestName && !files.contains(where: { $0.file.rawValue == name })
        {
            throw fault("'\(name)' does not belong in a bundle")
        }
    }

    /// Whether `henge setup` adds a `ClientSocket`. Without users, the application is confined to a port of its tenant.
    var hasSocket: Bool { settings.isGateway && self[.users] ?? self[.access] != nil }

    subscript(file: File) -> String? { files.first { $0.file == file }?.text }

    /// `node.bundle` or `APPLICATION.bundle`.
    var fileName: String { Self.fileName(application: manifest.application) }

    static func fileName(application: String?) -> String { (application ?? "node") + ".bundle" }

    /// Whether the two differ only in their revisions.
    func hasContent(of other: SetupBundle) -> Bool {
        var aligned = other.manifest
        aligned.revision = manifest.revision
        return aligned == manifest && files.map(\.text) == other.files.map(\.text)
    }

    func archive(unixSeconds: Int) throws -> [UInt8] {
        var members = [Self.manifestName: try Files.json(manifest)]
        for (file, text) in files { members[file.rawValue] = Array(text.utf8) }
        let sums = members.sorted { $0.key < $1.key }.map { Self.sumLine($0.key, $0.value) + "\n" }
        members[Self.sumsName] = Array(sums.joined().utf8)
        return try BundleArchive.pack(members, unixSeconds: unixSeconds)
    }

    private static func sumLine(_ name: String, _ content: [UInt8]) -> String { "\(content.sha256)  \(name)" }
}
