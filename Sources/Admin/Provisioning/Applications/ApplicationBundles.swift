import Accounts
import AdminServer
import ClusterCore
import Glibc
import HengeCommands

/// Writes the files of `henge app add` and `henge app export`.
struct ApplicationBundles: ApplicationFiles {
    func writeBundle(of outcome: ApplicationOutcome, _ secrets: ApplicationSecrets, to path: String) throws {
        let (name, now) = (outcome.application.name, time(nil))
        // `henge init` counts its revisions from 1, so a host takes this bundle for the newer one.
        let manifest = SetupBundle.Manifest(cluster: outcome.cluster, revision: now, application: name)
        let port = outcome.application.port ?? 0
        let texts: [SetupBundle.File: String] = [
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
        let bundle = try SetupBundle(manifest) { ($0.rawValue, texts[$0] ?? "") }
        // A path that has anything else is a slip, such as the nodes' bundle.
        if Files.exists(path), (try? SetupBundle(reading: path))?.manifest.application != name {
            throw CommandError(
                .usage,
                "\(path) exists, and is no bundle of \(name); nothing was changed: pass another --bundle"
            )
        }
        try Files.write(bundle.archive(unixSeconds: now), to: path)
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
            var cluster = try ClusterDirectory(path: path, port: nil)
            guard cluster.inventory.name == applications.cluster else {
                throw CommandError(
                    .refused,
                    "\(path) is for the cluster \(cluster.inventory.name), but the node belongs to \(applications.cluster)"
                )
            }
            try cluster.merge(list)
            return try cluster.save().filter(\.isNew).map { "\(path)/\($0.bundle.fileName)" }
        }
    }
}
