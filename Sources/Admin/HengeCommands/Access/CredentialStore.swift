import Accounts
package import AdminServer
import ArgumentParser
package import ClusterCore
import Encryption
import Settings

/// The owner of the credentials that a command changes: a file that the operator names, or else the cluster.
struct CredentialStore {
    private let kind: CredentialRecord.Kind
    /// Nil for the cluster.
    private let path: String?
    private let client: ClientOptions
    private let context: CommandContext

    /// - Parameter setting: its variable names the file, unless `file` does.
    init(
        _ kind: CredentialRecord.Kind,
        file: String? = nil,
        setting: String = "",
        _ client: ClientOptions,
        _ context: CommandContext
    ) throws {
        if file == "" { throw CommandError(.usage, "--\(kind.fileName)-file is empty") }
        let variable = SettingsTable.setting(setting).flatMap { context.environment[$0.environmentName] }
        (self.kind, self.client, self.context) = (kind, client, context)
        // With a node, a variable that is meant for the process must not turn the command to a file.
        path = file ?? (client.node == nil && variable != "" ? variable : nil)
        guard let path, context.applicationFiles?.isReplaced(path, on: context.host) == true else { return }
        throw CommandError(
            .refused,
            """
            \(path) is a name of 'henge init', and the cluster keeps its credentials itself: run 'henge token', 'henge \
            user' or 'henge gateway-key' at a node without the file, or 'henge app rotate'; nothing was changed
            """
        )
    }

    /// For messages.
    var owner: String { path ?? "the cluster" }

    /// The oldest of each name comes first.
    ///
    /// - Parameter mayBeNew: whether a missing file counts as empty.
    func list(mayBeNew: Bool = false) async throws -> [CredentialReport] {
        guard let path else {
            return try await client.admin(in: context).get(api.credentials).credentials.filter { $0.kind == "\(kind)" }
        }
        return mayBeNew && !context.hasFile(path)
            ? [] : try parse(context.readFile(path, CommandContext.accessFileBytesMax))
    }

    /// - Parameter secret: is printed as soon as it may be valid.
    func add(_ line: String, named name: String, printing secret: String? = nil) async throws {
        // A name with a space or a line break would become other fields.
        guard Users.isName(name) else {
            throw CommandError(.usage, "invalid \(kind) name '\(name)': use \(Users.nameRule)")
        }
        var outcome: CredentialOutcome?
        if let path {
            try edit(path, initial: "# The commands of henge edit this file. Each line is a \(kind).\n") { text in
                let changed = text + (text.last?.isNewline == false ? "\n" : "") + line + "\n"
                // Nothing is written that a node would refuse.
                _ = try parse(changed)
                return changed
            }
        } else {
            var request = CredentialRequest(name: name)
            (request.kind, request.line) = ("\(kind)", line)
            outcome = try await client.admin(in: context).post(api.credentialsAdd, request)
        }
        if let secret { context.output(secret + "\n") }
        // The name may exist already, with another secret.
        var what = "a \(kind) for \(name)"
        if kind == .user { what = line.hasSuffix(" -") ? "the user \(name)" : "a password for \(name)" }
        try finish("added \(what) to \(owner)", outcome, isAside: secret != nil)
    }

    /// - Parameter select: throws if there is nothing to revoke.
    func revoke(_ what: String, _ select: ([CredentialReport]) throws -> [CredentialReport]) async throws {
        if let path {
            try edit(path) { text in
                let ids = try select(parse(text)).map(\.id)
                return try text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
                    .filter { try !parse(String($0)).contains { ids.contains($0.id) } }.joined(separator: "\n")
            }
            return try finish("removed \(what) from \(path)", nil)
        }
        let listed = try await list()
        let revoked: [CredentialReport]
        do {
            revoked = try select(listed)
        } catch let error as CommandError {
            // The secret may still work, so the operator must not take this for "already revoked".
            throw CommandError(
                .refused,
                """
                \(error); if it is in a file, as all are until 'henge upgrade finalize' has run, edit that of each node \
                and gateway with --\(kind.fileName)-file
                """
            )
        }
        try await revoke(what, revoked)
    }

    /// Revokes them in the cluster.
    func revoke(_ what: String, _ revoked: [CredentialReport]) async throws {
        var request = CredentialRequest(name: revoked[0].name)
        request.ids = revoked.map(\.id)
        try finish(
            "removed \(what) from \(owner)",
            await client.admin(in: context).post(api.credentialsRemove, request)
        )
        guard let user = revoked.first(where: { $0.kind == "\(CredentialRecord.Kind.user)" }) else { return }
        let old = await hosts(of: user.scope).filter { $0.version?.hasPrefix("0.7.") == true }.map(\.name)
        guard old.isEmpty else {
            throw CommandError(
                .failed,
                "the gateways on \(old.joined(separator: ", ")) run release 0.7, and still admit it: upgrade or stop them"
            )
        }
    }

    /// Those that have lately used the tenant.
    func hosts(of tenant: String) async -> [TenantList.Host] {
        (try? await client.admin(in: context).get(api.tenants, query: Query.text([("tenant", tenant)])))?.tenants.first?
            .hosts ?? []
    }

    private func finish(_ text: String, _ outcome: CredentialOutcome?, isAside: Bool = false) throws {
        if outcome?.complete == false {
            throw CommandError(
                .timedOut,
                """
                the change is not complete after \(ApplicationRequest.secondsMax) s, and continues; it needs a quorum, and \
                an answer from every node with a lease: see 'henge status'
                """
            )
        }
        let line = text + (outcome == nil ? "; copy the file to each node" : "")
        if isAside { context.remarkUnwrapped(line) } else { context.output(line + "\n") }
        if let outcome { context.adviseExport(of: outcome.cluster) }
    }

    private func parse(_ text: String) throws(CommandError) -> [CredentialReport] {
        do {
            return try kind.parse(text).map(CredentialReport.init)
        } catch {
            throw CommandError(.usage, "\(owner), \(error)")
        }
    }

    /// Reads, changes and writes the file, while no other command does.
    ///
    /// - Parameter initial: the text of a file that does not exist yet; nil if it must exist.
    private func edit(_ path: String, initial: String? = nil, _ change: (String) throws -> String) throws {
        try context.lockingFile(path) {
            let text =
                if let initial, !context.hasFile(path) { initial } else {
                    try context.readFile(path, CommandContext.accessFileBytesMax)
                }
            let changed = try change(text)
            // A node would not adopt a file of zero bytes, so the last entry could not be revoked.
            try context.replaceFile(path, changed.isEmpty ? "# No entries.\n" : changed)
        }
    }
}

extension CredentialReport {
    package init(_ record: CredentialRecord) {
        self.init()
        let fields = record.fields
        (id, kind, name, scope) = (hexadecimal(record.id), "\(record.kind)", record.name, record.scope)
        (rights, hasSecret) = (fields.count > 3 ? fields[2] : nil, fields.last != "-")
        if record.kind == .gatewayKey { keyId = fields.last.flatMap(ClusterKeyText.key)?.description }
    }
}

extension CommandContext {
    /// After a change of the cluster's list.
    func adviseExport(of cluster: String) {
        guard NodeSettings.isFromInit(cluster: cluster) else { return }
        remark("run 'henge app export' to keep node.bundle current for a reinstallation of all nodes")
    }
}
