import ClusterCore
import FoundationEssentials
import Glibc
import HengeCommands
import Reactor
import Settings

/// The unix socket at which an application reaches its gateway without a login. Its group decides who may.
///
/// A unit's sandbox forbids chown(2), so there the socket inherits the group of its own directory, which systemd-tmpfiles
/// creates at each boot. Any other gateway gets `client.unix-group`.
struct ClientSocket {
    private static let packagedParent = "/run/henge-clients"
    private static let commandMilliseconds: UInt64 = 30_000

    let group: SocketGroup
    /// Whether `--socket-group` has named the group.
    private let isGiven: Bool
    private let application: String
    private let instance: Instance

    static func fileName(of application: String) -> String { "\(application).client.sock" }

    /// Nil if the bundle has none.
    ///
    /// - Parameters:
    ///   - given: the value of `--socket-group`.
    ///   - previous: the group of the previous run.
    init?(
        _ bundle: SetupBundle,
        _ instance: Instance,
        given: String?,
        previous: UInt32?,
        environment: [String: String]
    ) throws {
        guard bundle.hasSocket, let application = instance.application else {
            guard given != nil else { return nil }
            let cause =
                instance.application == nil
                ? "this is the nodes' bundle" : "this one has no users-file = \"users\"; see docs/gateway.md"
            throw CommandError(.usage, "--socket-group is for an application's bundle with a socket, and \(cause)")
        }
        (self.application, self.instance, isGiven) = (application, instance, given != nil)
        let caller = geteuid() == 0 ? environment["SUDO_GID"].flatMap { UInt32($0) } : nil
        do throws(SettingsError) {
            group = try given.map(SocketGroup.init(_:)) ?? SocketGroup(id: previous ?? caller ?? getegid())
            try group.requireMembership()
        } catch {
            throw CommandError(.usage, "--socket-group: \(error)")
        }
        guard group.id != instance.secret.group else {
            throw CommandError(
                .usage,
                "the group \(group) can read the keys and use the admin sockets: pass the application's group with --socket-group"
            )
        }
    }

    private var directory: String { instance.isPackaged ? "\(Self.packagedParent)/\(application)" : instance.directory }
    var path: String { "\(directory)/\(Self.fileName(of: application))" }

    /// Adds the socket to a bundle's settings file.
    ///
    /// - Parameter given: what the file says.
    func add(to settings: inout SettingsFile, given: NodeSettings) {
        let present =
            given.clientListen.map(\.description) + given.tenantListeners.filter { !$0.isSecured }.map(\.description)
        settings.set("client.listen", to: .list(present + ["\(application)=\(path)"]))
        if given.unixMode == NodeSettings.example.unixMode {
            settings.set("client.unix-mode", to: .string("0660"))
        }
        addGroup(to: &settings)
    }

    /// Applies `--socket-group` to an installed settings file, which may lack the socket.
    func applyGivenGroup(to settings: inout SettingsFile) throws {
        guard isGiven else { return }
        let given = try settings.resolved(isGateway: true)
        guard given.tenantListeners.contains(where: { $0.path == path }) else {
            return add(to: &settings, given: given)
        }
        if !instance.isPackaged { settings.remove("client.unix-group") }
        addGroup(to: &settings)
    }

    private func addGroup(to settings: inout SettingsFile) {
        // A socket with the group of new files needs no setting.
        if !instance.isPackaged, group.id != groupOfNewFiles {
            settings.set("client.unix-group", to: .string("\(group)"))
        }
    }

    private var groupOfNewFiles: gid_t {
        let nearest = Self.ancestors(of: path).reversed().lazy.compactMap(Self.status).first
        return nearest.flatMap { $0.st_mode & S_ISGID == 0 ? nil : $0.st_gid } ?? getegid()
    }

    /// Lets the group's members into the socket's directory. Returns a warning if they cannot reach it.
    func prepare(environment: [String: String]) throws -> String? {
        if instance.isPackaged { try createDirectory(environment: environment) } else { try openDirectory() }
        guard group.id != getegid(), let closed = Self.ancestors(of: path).first(where: { !mayEnter($0) }) else {
            return nil
        }
        return "the group \(group) cannot enter \(closed), and so cannot reach the socket: run 'chmod go+x \(closed)'"
    }

    private func createDirectory(environment: [String: String]) throws {
        let file = "/etc/tmpfiles.d/henge-\(instance.name).conf"
        // The group is a number, because a directory service may not run yet at boot.
        let text = """
            # Written by 'henge setup'. The socket of \(instance.title) gets the group of its directory.
            d \(directory) 2750 \(Instance.serviceAccount) \(group.id)
            z \(path) - - \(group.id)

            """
        if try Files.bytes(file) != Array(text.utf8) {
            try Files.makeDirectory("/etc/tmpfiles.d", mode: 0o755)
            try Files.write(Array(text.utf8), to: file, Files.Access(mode: 0o644))
        }
        guard SystemdUnit.isSystemdRunning else { return }
        let program = Program(
            path: "/usr/bin/env",
            arguments: ["env", "systemd-tmpfiles", "--create", file],
            environment: environment
        )
        let (output, status) = try program.run(milliseconds: Self.commandMilliseconds)
        guard status == 0 else {
            throw CommandError(
                .failed,
                "'systemd-tmpfiles --create \(file)' failed: \(String(decoding: output, as: UTF8.self))"
            )
        }
    }

    /// Only a directory whose other files are private, as those of `henge setup` are, is opened. It cannot be listed.
    private func openDirectory() throws {
        guard !mayEnter(directory), let status = Self.status(of: directory) else { return }
        let names = (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
        let others = names.filter {
            !$0.hasSuffix(SetupBundle.File.authority.rawValue) && !$0.hasSuffix(Self.fileName(of: ""))
                && !$0.hasSuffix(NodeSettings.inspectionSuffix)
        }
        guard others.allSatisfy({ (Self.status(of: "\(directory)/\($0)")?.st_mode ?? 0) & 0o077 == 0 }) else { return }
        guard chmod(directory, status.st_mode & 0o7777 | (status.st_gid == group.id ? 0o010 : 0o011)) == 0 else {
            throw CommandError(.failed, "\(SystemError.last(.other("change the mode of \(directory)")))")
        }
    }

    private func mayEnter(_ directory: String) -> Bool {
        Self.status(of: directory).map { $0.st_mode & ($0.st_gid == group.id ? 0o010 : 0o001) != 0 } ?? true
    }

    /// The directories above an absolute path, outermost first.
    private static func ancestors(of path: String) -> [String] {
        path.indices.dropFirst().filter { path[$0] == "/" }.map { String(path[..<$0]) }
    }

    private static func status(of path: String) -> stat? {
        var status = stat()
        return stat(path, &status) == 0 ? status : nil
    }
}
