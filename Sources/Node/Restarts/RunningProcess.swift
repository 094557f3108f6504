import FoundationEssentials
import Glibc
import Reactor
import Startup

/// A node of any release as /proc shows it to a command on the same machine; see proc(5).
struct RunningProcess {
    /// Its directory in /proc.
    let directory: String
    let arguments: [String]
    let environment: [String: String]
    /// The names of its listeners.
    let sockets: [String]
    /// The paths of its open files.
    let files: [String]

    /// The node that listens at that path. Nil if it runs in a container, or if this user may not inspect it.
    static func find(adminSocket: String) -> RunningProcess? {
        let all = entries(of: "/proc").filter { Int32($0) != nil }.compactMap {
            RunningProcess(directory: "/proc/" + $0)
        }
        let name = Listeners.ListenAddress.unix(path: adminSocket).name
        let found = all.filter { $0.sockets.contains(name) }
        return found.count == 1 ? found[0] : nil
    }

    private init?(directory: String) {
        let arguments = Self.strings(in: directory + "/cmdline")
        let isNear = ["/ns/net", "/ns/pid"].allSatisfy { Self.link(directory + $0) == Self.link("/proc/self" + $0) }
        guard arguments.count > 1, arguments[1] == "serve", isNear else { return nil }
        var environment: [String: String] = [:]
        for text in Self.strings(in: directory + "/environ") {
            guard let sign = text.firstIndex(of: "=") else { continue }
            environment[String(text[..<sign])] = String(text[sign...].dropFirst())
        }
        let links = Self.entries(of: directory + "/fd").compactMap { Self.link("\(directory)/fd/\($0)") }
        let inodes: [String] = links.filter { $0.hasPrefix("socket:") }.map { $0.filter(\.isNumber) }
        self.directory = directory
        self.arguments = arguments
        self.environment = environment
        sockets = SocketTable.names(ofInodes: Set(inodes))
        files = links.filter { $0.hasPrefix("/") }
    }

    /// Gives this process the node's view of the files, and its user for good. The node's arguments and environment must
    /// not run with more rights than it has. False if that is not possible.
    func impersonate() -> Bool {
        let status = Self.strings(in: directory + "/status").joined().split(separator: "\n")
        func ids(_ label: String) -> [UInt32] {
            let line: Substring = status.first { $0.hasPrefix(label) } ?? ""
            return line.split(whereSeparator: \.isWhitespace).compactMap { UInt32($0) }
        }
        guard let user = ids("Uid:").first, let group = ids("Gid:").first, chdir(directory + "/cwd") == 0 else {
            return false
        }
        guard geteuid() == 0 else { return geteuid() == user }
        let groups = ids("Groups:")
        return chroot(directory + "/root") == 0 && setgroups(groups.count, groups) == 0 && setgid(group) == 0
            && setuid(user) == 0
    }

    private static func entries(of directory: String) -> [String] {
        (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
    }

    private static func link(_ path: String) -> String? {
        try? FileManager.default.destinationOfSymbolicLink(atPath: path)
    }

    /// The texts in a file, each of which may end with a NUL byte.
    private static func strings(in path: String) -> [String] {
        let bytes: [UInt8] = (try? WholeFile.read(path)) ?? []
        let parts = bytes.split(separator: 0, omittingEmptySubsequences: false)
        return parts.dropLast(bytes.last == 0 ? 1 : 0).map { String(decoding: $0, as: UTF8.self) }
    }
}
