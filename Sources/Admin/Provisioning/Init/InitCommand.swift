import ArgumentParser
import ClusterCore
import FoundationEssentials
import HengeCommands
import Settings

/// Creates or changes the directory from which a cluster is set up.
struct InitCommand: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "init",
        abstract: "Create the settings, keys and certificates of a secured cluster, or change them.",
        discussion: """
            Example, for three nodes and two applications:

              henge init cache1 cache2 cache3 --app shop --app blog

            For machines whose names are not known yet, pass a DNS name that will list them:

              henge init --group cache.example.com --app shop

            Writes a private directory with a bundle for the nodes and one for each application, which 'henge setup' \
            installs. It contacts no host. Run it again to add or remove nodes, to renew the certificate, or to update \
            the bundles after you have edited a settings file in the directory. Applications, users and tokens then \
            change in the running cluster, with 'henge app', 'henge user' and 'henge token'.
            """
    )

    private static let defaultDirectory = "henge-cluster"

    /// The directory, given the option.
    static func path(_ given: String?) -> String {
        given ?? (Files.exists("node.toml") && Files.exists(Inventory.fileName) ? "." : defaultDirectory)
    }

    @Argument(help: ArgumentHelp("host names or IP addresses of nodes to add", valueName: "HOST"))
    var hosts: [String] = []
    @Option(
        help: ArgumentHelp(
            "let any machine install the nodes' bundle; this DNS name lists the machines, and becomes the seed",
            valueName: "NAME"
        )
    ) var group: String?
    @Option(
        name: .customLong("app"),
        help: ArgumentHelp(
            "for a new cluster: an application, with its own tenant, user and gateway key; repeatable",
            valueName: "NAME"
        )
    ) var applications: [String] = []
    @Option(name: .customLong("remove-app"), help: ArgumentHelp("refused: use 'henge app remove'", valueName: "NAME"))
    var removedApplications: [String] = []
    @Option(
        name: .customLong("remove-node"),
        help: ArgumentHelp("drop a drained node from the seeds and the certificate; repeatable", valueName: "HOST")
    ) var removedHosts: [String] = []
    @Option(
        name: .customLong("tls-name"),
        help: ArgumentHelp(
            "add a balancer's name, a wildcard or an IP address to the certificate; repeatable",
            valueName: "NAME"
        )
    ) var tlsNames: [String] = []
    @Option(
        name: .customLong("remove-tls-name"),
        help: ArgumentHelp("drop such a name from the certificate; repeatable", valueName: "NAME")
    ) var removedTLSNames: [String] = []
    @Flag(help: "issue a new certificate for the nodes, valid for two years; clients keep their CA certificate")
    var renew = false
    @Option(
        help: ArgumentHelp(
            "replace the keys and the CA of a leaked node.bundle in two steps, without an interruption",
            valueName: "STEP"
        )
    ) var revoke: Revocation?
    @Option(
        help: ArgumentHelp("rebuild a lost directory from node.bundle, with a new CA", valueName: "BUNDLE"),
        completion: .file()
    )
    var recover: String?
    @Option(
        name: .shortAndLong,
        help: ArgumentHelp(
            "the cluster's directory; defaults to the working directory if it is one, otherwise to '\(defaultDirectory)'",
            valueName: "DIR"
        ),
        completion: .directory
    ) var directory: String?
    @Option(
        help: ArgumentHelp(
            "for a new cluster: move all ports, as if \(Inventory.defaultPort) were this number",
            valueName: "PORT"
        )
    ) var port: Int?

    func validate() throws {
        if let port, !Inventory.portRange.contains(port) {
            throw ValidationError("--port must be from 1 to \(Inventory.portRange.upperBound)")
        }
        if recover != nil,
            !(hosts + applications + tlsNames).isEmpty || group != nil || port != nil || renew || revoke != nil
        {
            throw ValidationError("--recover takes no other option than --directory")
        }
        if directory == "" { throw ValidationError("--directory is empty") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let change = try nameChange()
        for name in applications { try Names.checkApplication(name) }
        if let name = removedApplications.first {
            throw CommandError(
                .refused,
                "no bundle changes the applications of a cluster: run 'henge app remove \(name)' at a node"
            )
        }
        let path = Self.path(directory)
        let lost = try recover.map(SetupBundle.init(reading:))
        if let lost {
            guard lost.manifest.application == nil else {
                throw CommandError(.usage, "--recover needs node.bundle, and this is an application's")
            }
            try Files.makeDirectory(path)
        } else if !Files.exists("\(path)/\(Inventory.fileName)") {
            guard !hosts.isEmpty || group != nil, removedHosts.isEmpty, !renew, revoke == nil
            else {
                throw CommandError(
                    .usage,
                    """
                    \(path) has no cluster: pass the --directory of an existing one, or create one with a command such \
                    as 'henge init cache1 cache2 cache3 --app shop'
                    """
                )
            }
            // Invalid arguments leave no directory behind.
            var trial = Inventory(port: Inventory.defaultPort)
            try trial.apply(change)
            try Files.makeDirectory(path)
        }
        try Files.locking(path) {
            var cluster = try ClusterDirectory(path: path, port: port)
            if let lost {
                guard cluster.isNew else {
                    throw CommandError(.refused, "\(path) has a cluster already: pass another --directory")
                }
                try cluster.recover(from: lost)
            } else {
                try apply(change, to: &cluster, context)
            }
            let previous = try? SetupBundle(reading: "\(path)/\(SetupBundle.fileName(application: nil))")
            let bundles = try cluster.save()
            let lines = try summary(of: cluster, bundles, previous: previous)
            context.output(lines.map { PlainText.safe($0) + "\n" }.joined())
        }
        return .done
    }

    private func apply(
        _ change: Inventory.NameChange,
        to cluster: inout ClusterDirectory,
        _ context: CommandContext
    ) throws {
        let before = cluster.inventory
        try cluster.apply(change)
        if cluster.isNew {
            try cluster.createList(applications: applications)
        } else {
            try cluster.requireNoAccessEdits()
        }
        if let name = applications.first(where: { !cluster.inventory.applications.contains($0) }) {
            throw CommandError(
                .refused,
                "no bundle changes the applications of a cluster: run 'henge app add \(name)' at a node"
            )
        }
        let hasNewNames = cluster.isNew || Set(cluster.inventory.certifiedNames) != Set(before.certifiedNames)
        if renew || hasNewNames, try cluster.isNew || cluster.hasOwnCertificate() {
            try cluster.issueCertificate()
        } else if renew || hasNewNames {
            let problem =
                "\(cluster.path)/node.pem is from another CA: replace it yourself, or remove it and pass --renew"
            if renew || !tlsNames.isEmpty { throw CommandError(.refused, problem) }
            context.remark("warning: \(problem)")
        }
        try revoke?.carryOut(in: &cluster)
    }

    private func nameChange() throws -> Inventory.NameChange {
        // Commas separate names too, as they do in `--seeds`.
        func names(_ arguments: [String], _ canonical: (String) throws -> String) throws -> [String] {
            try arguments.flatMap { $0.split(separator: ",", omittingEmptySubsequences: false) }
                .map { try canonical(String($0)) }
        }
        let change = try Inventory.NameChange(
            nodes: (names(hosts, Names.host), names(removedHosts, Names.host)),
            tlsNames: (names(tlsNames, Names.tlsName), names(removedTLSNames, Names.tlsName)),
            group: group.map(Names.group)
        )
        for (added, removed) in [change.nodes, change.tlsNames] {
            guard let both = added.first(where: removed.contains) else { continue }
            throw CommandError(.usage, "\(both) cannot be added and removed in one run")
        }
        return change
    }

    /// The nodes that need the nodes' bundle. The members take a new certificate from any one that has it.
    private func targets(of bundle: SetupBundle, after previous: SetupBundle?) -> String {
        guard let previous, revoke == nil, bundle[.access] != nil else { return "each node" }
        let differing: [SetupBundle.File] = bundle.files.filter { previous[$0.file] != $0.text }.map { $0.file }
        guard differing == [.certificate] else { return "each node" }
        let known = previous.manifest.nodes ?? []
        let added = (bundle.manifest.nodes ?? []).filter { !known.contains($0) }
        return added.isEmpty ? "any one node" : added.joined(separator: ", ")
    }

    /// - Parameter previous: the nodes' bundle before this run.
    private func summary(
        of cluster: ClusterDirectory,
        _ bundles: [(bundle: SetupBundle, isNew: Bool)],
        previous: SetupBundle?
    ) throws -> [String] {
        let (path, nodes, group) = (cluster.path, cluster.inventory.nodes, cluster.inventory.group)
        let hasChanged = bundles.contains(where: \.isNew)
        var lines = [
            "\(recover != nil ? "Rebuilt" : cluster.isNew ? "Created" : hasChanged ? "Updated" : "Kept") the cluster \(cluster.inventory.name) in \(path).",
            "Keep this directory private, and back it up: later changes need it.",
            "",
        ]
        for (label, names) in [
            ("group", group.map { [$0] }), ("nodes", nodes), ("TLS names", cluster.inventory.tlsNames),
        ] {
            guard let names, !names.isEmpty else { continue }
            lines.append(label + String(repeating: " ", count: 13 - label.count) + names.joined(separator: " "))
        }
        lines += [
            "certificate  valid until \(Self.date(try cluster.certificateExpiry())); clients trust \(path)/ca.pem",
            "admin token  "
                + (cluster.has(ClusterDirectory.tokenName)
                    ? "\(path)/\(ClusterDirectory.tokenName)" : "run 'henge token add NAME --role admin' at a node"),
        ]
        let settings = bundles[0].bundle.settings
        let port = (settings.tlsListen + settings.clientListen).first?.port ?? 0
        let servers = cluster.inventory.servers.map { HostAndPort(host: $0, port: port).description }.joined(
            separator: ","
        )
        for (bundle, _) in bundles {
            guard let name = bundle.manifest.application else { continue }
            // A later run cannot know whether the cluster still has it.
            let password = cluster.changed[ClusterDirectory.passwordName(of: name)]
            let login =
                bundle.settings.tenantListeners.allSatisfy { $0.path != nil } ? "with the password" : "without a login"
            lines += [
                "", "application  \(name)",
                "  servers    \(servers)\(settings.tlsListen.isEmpty ? "" : " (TLS)")",
                "  user       \(name)",
                "  password   \(password?.dropLast() ?? "(as it was printed when it was made)")",
                "  gateway    \(bundle.settings.clientText) (on its own hosts, \(login))",
            ]
            if bundle.hasSocket {
                lines.append(
                    "  socket     \(ClientSocket.fileName(of: name)) (without a login; 'henge setup' prints its path)"
                )
            }
        }
        if nodes.count == 2, group == nil, settings.partition != .available {
            lines += [
                "", "Only one of two nodes votes, and the cluster stops serving if that one crashes. Add a third host,",
                "which may be a witness (see docs/operations.md), or accept a split brain with",
                "partition = \"available\" under [cluster] in \(path)/node.toml.",
            ]
        }
        if bundles.count == 1 {
            lines += ["", "No client can log in until you add an application with 'henge app add NAME'."]
        }
        let instructions = try revoke?.instructions(hasOwnAuthority: cluster.hasOwnCertificate())
        lines +=
            [""] + (instructions?.before ?? []) + [
                hasChanged
                    ? "Next, copy these bundles from \(path) and run:" : "No bundle has changed. To install them:"
            ]
        for (bundle, isNew) in bundles where isNew || !hasChanged {
            if let name = bundle.manifest.application {
                lines.append("  sudo henge setup \(bundle.fileName)    # on each host of \(name)")
            } else if let group {
                lines.append("  sudo henge setup \(bundle.fileName)    # on each machine of \(group), at least three")
            } else if nodes.allSatisfy(Names.isLoopback) {
                lines += nodes.map {
                    "  henge setup \(bundle.fileName) --node \($0) --directory ~/henge-\($0) --detach"
                }
            } else {
                lines.append("  sudo henge setup \(bundle.fileName)    # on \(targets(of: bundle, after: previous))")
            }
        }
        if revoke == nil, let leaked = cluster.inventory.leakedKeys {
            let state =
                leaked.isEmpty
                ? "Give ca.pem to all TLS clients. Its new CA is not in use" : "A leaked bundle is still valid in part,"
            lines += ["", "\(state) until you run 'henge init --revoke finish'."]
        }
        return lines + (instructions?.after ?? [])
    }

    private static func date(_ unixSeconds: Int) -> String {
        String(Date(timeIntervalSince1970: Double(unixSeconds)).ISO8601Format().prefix { $0 != "T" })
    }
}
