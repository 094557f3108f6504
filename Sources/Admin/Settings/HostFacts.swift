private import Glibc

/// What defaults depend on: read once from the host, made up in tests.
package struct HostFacts: Hashable, Sendable {
    /// The host's name up to the first dot.
    package var name: String
    /// Processors that the process may use.
    package var processors: Int
    /// Memory that the process may use, in bytes: the machine's, or less where its control group has a limit.
    package var memoryBytes: Int
    /// Where the kernel begins to throttle the process.
    package var memoryHighBytes = Int.max
    package var hasIPv6 = false
    /// Whether the process runs as root.
    package var isRoot: Bool
    /// `$STATE_DIRECTORY`, which systemd sets for a unit with `StateDirectory=`.
    package var stateDirectory: String?
    /// `$RUNTIME_DIRECTORY`, which systemd sets for a unit with `RuntimeDirectory=`.
    package var runtimeDirectory: String?
    /// `$XDG_STATE_HOME`.
    package var stateHome: String?
    /// `$HOME`.
    package var home: String?

    package init(
        name: String,
        processors: Int,
        isRoot: Bool,
        memoryBytes: Int = .max,
        stateDirectory: String? = nil,
        runtimeDirectory: String? = nil,
        stateHome: String? = nil,
        home: String? = nil
    ) {
        self.name = name
        self.processors = processors
        self.isRoot = isRoot
        self.memoryBytes = memoryBytes
        self.stateDirectory = stateDirectory
        self.runtimeDirectory = runtimeDirectory
        self.stateHome = stateHome
        self.home = home
    }

    /// See `name`.
    package static var currentName: String {
        var buffer = [CChar](repeating: 0, count: 256)
        let failed = gethostname(&buffer, buffer.count - 1) != 0
        let bytes = buffer.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }
        let label = String(decoding: bytes, as: UTF8.self).split(separator: ".").first.map(String.init) ?? ""
        return failed || label.isEmpty ? "node" : label
    }

    /// The facts of this host and process.
    ///
    /// - Parameter process: the directory in /proc of the process whose limits count.
    package static func current(environment: [String: String], process: String = "/proc/self") -> HostFacts {
        func path(_ name: String) -> String? {
            environment[name].flatMap { $0.hasPrefix("/") ? $0 : nil }
        }
        let limits = ProcessLimits { read($0.replacing("/proc/self", with: process)) }
        var facts = HostFacts(
            name: currentName,
            processors: min(sysconf(Int32(_SC_NPROCESSORS_ONLN)), limits.processors),
            isRoot: geteuid() == 0,
            memoryBytes: min(sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE)), limits.memoryBytes),
            stateDirectory: path("STATE_DIRECTORY"),
            runtimeDirectory: path("RUNTIME_DIRECTORY"),
            stateHome: path("XDG_STATE_HOME"),
            home: path("HOME")
        )
        facts.memoryHighBytes = limits.memoryHighBytes
        facts.hasIPv6 = !read("/proc/self/net/if_inet6").isEmpty
        return facts
    }

    /// The start of a kernel pseudo-file; empty if it does not exist.
    private static func read(_ path: String) -> String {
        guard let file = fopen(path, "r") else { return "" }
        defer { fclose(file) }
        var bytes = [UInt8](repeating: 0, count: 16 << 10)
        let count = fread(&bytes, 1, bytes.count, file)
        return String(decoding: bytes.prefix(count), as: UTF8.self)
    }

    /// The default data directory of a node with that name.
    package func dataDirectory(forNode node: String) -> String {
        // systemd separates several directories by colons; the first is the unit's own.
        if let first = stateDirectory?.split(separator: ":").first { return String(first) }
        return "\(stateParent)/\(node)"
    }

    /// The default admin socket: in the unit's runtime directory, or else in the data directory.
    func adminSocket(dataDirectory: String) -> String {
        "\(runtimeDirectory ?? dataDirectory)/\(NodeSettings.adminSocketName)"
    }

    /// Where the directories of this user's nodes are.
    private var stateParent: String {
        if isRoot { return "/var/lib/henge" }
        if let stateHome { return "\(stateHome)/henge" }
        return "\(home ?? ".")/.local/state/henge"
    }

    /// Where directories with admin sockets are: those of units, and those of nodes that this user has started.
    package var socketParents: [String] { ["/run/henge", stateParent] }
}

extension HostFacts {
    /// A fixed host, which keeps the help, the sample and the manual the same on every machine.
    package static let example = HostFacts(name: "n1", processors: 4, isRoot: true)
}
