import Accounts
import AdminServer
import ClusterCore
import Glibc
import HengeCommands
import Settings

/// Writes the files of `henge app`.
struct ApplicationBundles: ApplicationFiles {
    func writeBundle(
        of outcome: ApplicationOutcome,
        _ secrets: ApplicationSecrets,
        to path: String,
        keepsSettings: Bool
    ) throws {
        let name = outcome.application.name
        let manifest = SetupBundle.Manifest(
            cluster: outcome.cluster,
            revision: Inventory.nextRevision(),
            application: name,
            keepsSettings: keepsSettings ? true : nil
        )
        // The cluster does not know the port of an application from release 0.6.
        let port = outcome.application.port ?? Inventory.defaultGatewayPort
        var texts: [SetupBundle.File: String] = [
            .gatewaySettings: Inventory.gatewaySettings(
                of: name,
                port: port,
                cluster: outcome.cluster,
                seeds: outcome.seeds
            ),
            .gatewayKey: secrets.gatewayKey + "\n",
            .users: "# The user of \(name), from 'henge app add'.\n\(secrets.userLine)\n",
            .authority: outcome.authority ?? "",
        ]
        // Until the upgrade is finalized, the host may run release 0.7.
        if outcome.sendsUsers == true { texts[.access] = ApplicationList().fileText }
        let bundle = try SetupBundle(
            manifest,
            adjust: {
                if texts[.access] == nil { $0.set("client.users-file", to: .string(SetupBundle.File.users.rawValue)) }
            },
            read: { ($0.rawValue, texts[$0] ?? "") }
        )
        // A path that has anything else is a slip, such as the nodes' bundle or one of another cluster.
        if Files.exists(path), case let present = try? SetupBundle(reading: path).manifest,
            present?.application != name || present?.cluster != outcome.cluster
        {
            throw CommandError(
                .usage,
                "\(path) exists, and is no bundle of \(name) in this cluster; nothing was changed: pass another --bundle"
            )
        }
        let access = Files.Access(mode: 0o600, owner: Files.sudoUser)
        try Files.write(bundle.archive(unixSeconds: time(nil)), to: path, access)
    }

    func export(_ applications: ExportedApplications, to directory: String?) throws -> [String] {
        let path = InitCommand.path(directory)
        guard let list = ApplicationList(text: applications.records) else {
            throw CommandError(
                .failed,
                "cannot read the node's applications: use the henge command of the node's release"
            )
        }
        guard Files.exists("\(path)/\(Inventory.fileName)") else {
            throw CommandError(.usage, "\(path) has no cluster: pass the --directory of 'henge init'")
        }
        return try Files.locking(path) {
            var cluster = try ClusterDirectory(path: path)
            guard cluster.inventory.name == applications.cluster else {
                throw CommandError(
                    .refused,
                    "\(path) is for the cluster \(cluster.inventory.name), but the node belongs to \(applications.cluster)"
                )
            }
            try cluster.adopt(list)
            return try cluster.save().filter(\.isNew).map { "\(path)/\($0.bundle.fileName)" }
        }
    }

    func isReplaced(_ path: String, on host: HostFacts) -> Bool {
        let parts = Files.absolute(path).split(separator: "/")
        let (home, name) = ("/" + parts.dropLast().joined(separator: "/"), String(parts.last ?? ""))
        let application =
            name.hasPrefix("gateway-") && name.hasSuffix(".users") ? String(name.dropFirst(8).dropLast(6)) : nil
        guard application != nil || SetupBundle.File.former.contains(where: { $0.rawValue == name }) else {
            return false
        }
        if Files.exists("\(home)/\(Inventory.fileName)") { return true }
        guard let instance = try? Instance(application: application, directory: home == "/etc/henge" ? nil : home),
            Files.exists(instance.recordPath),
            let settings = try? instance.settings(TextFile.read(instance.settingsPath), on: host)
        else { return false }
        // See `ApplicationsFile`.
        return Files.exists(instance.path(of: .access)) || Files.exists(settings.dataDirectory + "/credentials")
    }
}
