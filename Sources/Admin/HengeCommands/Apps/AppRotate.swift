import Accounts
import AdminServer
import ArgumentParser
import ClusterCore

struct AppRotate: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate",
        abstract: "Change an application's password or gateway key, without an interruption.",
        discussion: """
            Prints a new password, and returns when all nodes and gateways admit both. Switch the application to it, and \
            then run the command with --finish, which names the hosts that have used an old secret in the last 20 seconds.
            """
    )

    @Argument(help: "the application") var name: String
    @Flag(help: "replace the gateway key instead, and write the bundle that each host then needs") var gatewayKey =
        false
    @Flag(help: "revoke the older passwords and gateway keys; with --gateway-key only the keys") var finish = false
    @Option(
        help: ArgumentHelp("where to write the bundle; defaults to NAME.bundle", valueName: "FILE"),
        completion: .file()
    )
    var bundle: String?
    @Flag(name: .shortAndLong, help: "skip the confirmation prompt") var yes = false
    @OptionGroup var client: ClientOptions

    func validate() throws {
        if bundle != nil, bundle == "" || finish || !gatewayKey {
            throw ValidationError("--bundle needs a file and --gateway-key, and no --finish")
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var trial = ApplicationRequest(name: name)
        trial.dryRun = true
        let plan = try await client.admin(in: context).post(api.appsSet, trial)
        let (users, keys) = (
            try CredentialStore(.user, client, context), try CredentialStore(.gatewayKey, client, context)
        )
        func own(_ store: CredentialStore) async throws -> [CredentialReport] {
            try await store.list().filter { $0.name == name && $0.scope == name && $0.hasSecret }
        }
        let store = gatewayKey ? keys : users
        guard plan.sendsUsers == true else {
            throw CommandError(
                .refused,
                "this needs 'henge upgrade finalize'; until then, edit the files of each node and gateway with 'henge user' or 'henge gateway-key'"
            )
        }
        if finish {
            var old = Array(try await own(keys).dropLast())
            if !gatewayKey { old += try await own(users).dropLast() }
            guard !old.isEmpty else {
                throw CommandError(.failed, "\(name) has no older secret: run the command without --finish first")
            }
            let hosts = await store.hosts(of: name).filter { $0.usesOldSecret == true }.map(\.name)
            if !hosts.isEmpty {
                context.remark(
                    "these hosts still use an old secret, and lose their access: \(hosts.joined(separator: ", "))"
                )
                if !yes, context.isTerminal { try Confirmation.ask("Revoke it?", in: context) }
            }
            try await store.revoke("the older secrets of \(name)", old)
            return .done
        }
        let secrets = try ApplicationSecrets(for: name)
        var fields = (gatewayKey ? secrets.gatewayLine : secrets.userLine).split(separator: " ").map(String.init)
        fields[2] = try await own(store).last?.rights ?? fields[2]
        let path = bundle ?? name + ".bundle"
        if gatewayKey {
            // The bundle comes first, so that no failure leaves a key that nobody has.
            try context.requireApplicationFiles().writeBundle(of: plan, secrets, to: path, keepsSettings: true)
        }
        try await store.add(fields.joined(separator: " "), named: name, printing: gatewayKey ? nil : secrets.password)
        let step =
            gatewayKey ? "run 'sudo henge setup \(path)' on each host of \(name)" : "switch \(name) to this password"
        let options = gatewayKey ? "--gateway-key --finish" : "--finish"
        context.remark("next, \(step), and then run 'henge app rotate \(name) \(options)'")
        return .done
    }
}
