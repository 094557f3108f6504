import FoundationEssentials
import Glibc
import HengeCommands
import NodeRuntime
import Reactor
package import Settings

/// memcached's `-u`: a process that root has started becomes another user, before it creates a file or binds a port.
///
/// The default data directory follows from the environment, which still describes root. So the variables are corrected
/// too, and the next program of a hot restart finds the same directory as a process that the user has started.
package struct UserSwitch {
    /// The settings, with the defaults of the new user.
    package private(set) var resolved: ResolvedSettings
    /// The changes to the environment; nil removes a variable.
    package private(set) var variables: [String: String?] = [:]

    /// Drops the privileges for good, if the settings name a user other than root.
    package init(_ given: ResolvedSettings, createsHome: Bool = true) throws {
        resolved = given
        guard let name = given.user else { return }
        guard let entry = getpwnam(name)?.pointee else {
            throw CommandError(.usage, "-u: there is no user '\(name)'; create it, or name another")
        }
        guard entry.pw_uid != 0 else { return }
        let accountHome = String(cString: entry.pw_dir)
        // Only root can raise the hard limit on open files. The node reports a shortfall when it starts.
        var live = LiveSettings(connectionsMax: given.settings.maxConnections, idleTimeoutSeconds: 0)
        live.gatewayLinksMax = given.settings.maxGatewayLinks
        Node.prepareProcess(for: live) { _ in }
        // glibc applies each call to all threads.
        guard setgroups(0, nil) == 0, setgid(entry.pw_gid) == 0, setuid(entry.pw_uid) == 0 else {
            let error = SystemError.last(.other("become the user \(name)"))
            throw CommandError(.usage, "\(error); grant CAP_SETUID and CAP_SETGID, or start henge as that user")
        }
        guard setuid(0) != 0 else {
            throw CommandError(.usage, "-u: the process can still become root; start henge as \(name) instead")
        }

        let environment = ProcessInfo.processInfo.environment
        for variable in ["STATE_DIRECTORY", "RUNTIME_DIRECTORY", "XDG_STATE_HOME"] {
            guard let path = environment[variable]?.split(separator: ":").first else { continue }
            if access(String(path), W_OK | X_OK) != 0 { variables.updateValue(nil, forKey: variable) }
        }
        // The account of a service often has no home.
        let spareHome = "/var/tmp/henge-\(entry.pw_uid)"
        variables["HOME"] = [environment["HOME"] ?? "", accountHome].first { Self.isOwnDirectory($0) } ?? spareHome
        var corrected = environment
        for (variable, value) in variables { corrected[variable] = value }
        resolved = try given.resolved(on: .current(environment: corrected))
        if createsHome, resolved.settings.dataDirectory.hasPrefix(spareHome + "/") {
            try Self.createPrivately(spareHome)
        }
    }

    private static func isOwnDirectory(_ path: String) -> Bool {
        var status = stat()
        return path.hasPrefix("/") && stat(path + "/.", &status) == 0 && status.st_uid == geteuid()
            && access(path, W_OK | X_OK) == 0
    }

    /// Everybody can write to its parent, so another user may have put a directory or a link there.
    private static func createPrivately(_ path: String) throws(CommandError) {
        guard mkdir(path, 0o700) == 0 || errno == EEXIST else {
            let error = SystemError.last(.other("create the directory \(path)"))
            throw CommandError(.usage, "\(error); choose another with --data-dir")
        }
        var status = stat()
        guard lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFDIR, status.st_uid == geteuid(),
            status.st_mode & 0o022 == 0
        else {
            throw CommandError(
                .usage,
                "\(path) is not a private directory of the user of -u: remove it, or pass --data-dir"
            )
        }
    }
}
