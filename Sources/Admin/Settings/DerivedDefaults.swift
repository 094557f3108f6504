import ClusterCore

/// The defaults that follow from other settings, most of them from memcached's options.
struct DerivedDefaults {
    private(set) var settings: NodeSettings
    private(set) var origins: [String: SettingOrigin]
    /// Warnings for the start.
    private(set) var notes: [String] = []
    /// What a second instance would use. Nil if that does not apply, or is in use already.
    private(set) var spare: InstanceDefaults?
    private let layers: SettingsLayers

    /// - Parameter memoryFile: memcached's `-e`.
    init(_ given: NodeSettings, origins: [String: SettingOrigin], memoryFile: String?, layers: SettingsLayers) {
        (settings, self.origins, self.layers) = (given, origins, layers)
        var host = layers.host
        // The gateways of a host share their default name with each other, and with its node.
        let owner = layers.isGateway ? "gateway-\(settings.name)-\(settings.adminListen.port)" : settings.name
        if origins["data-dir"] == nil { settings.dataDirectory = host.dataDirectory(forNode: owner) }
        if settings.disk.directory != nil, !layers.isGateway { followDisk() }
        let hasMoved = (layers.memcachedFile != nil || !layers.memcachedArguments.isEmpty) && avoidCollisions()
        if let memoryFile { follow(memoryFile: memoryFile) }
        if origins["admin.socket"] == nil, !layers.isGateway {
            // The instances of one unit file may share it.
            if hasMoved { host.runtimeDirectory = nil }
            settings.adminSocket = host.adminSocket(dataDirectory: settings.dataDirectory)
        }
        if origins["store.near-memory"] == nil, !settings.hasRoomForNearCaches { settings.nearMemoryBytes = 0 }
        fitMemoryOption()
        // Further workers would wait for each other's shards, and need more memory than the store has.
        if origins["workers"] == nil, settings.workers > settings.defaultWorkersMax {
            (settings.workers, self.origins["workers"]) = (settings.defaultWorkersMax, .derived(from: "store.memory"))
        }
    }

    /// A reboot should neither lose the items on disk nor start to copy them. A witness follows too, so that its
    /// cluster-wide settings equal those of the nodes whose file it shares.
    private mutating func followDisk() {
        if origins["store.save-on-stop"] == nil {
            (settings.savesOnStop, origins["store.save-on-stop"]) = (true, .disk)
        }
        if origins["cluster.fill-delay"] == nil {
            settings.rereplicationDelaySeconds = DiskSettings.rereplicationDelaySeconds
            origins["cluster.fill-delay"] = .disk
        }
    }

    /// Replaces the defaults with which the node would not start. Returns whether it has replaced all of them.
    private mutating func avoidCollisions() -> Bool {
        let spare = InstanceDefaults(settings, host: layers.host) { origins[$0] == nil }
        let colliding = spare.ports.filter { settings.hasClients(at: $0.usual) }
        let hasDefaultDirectory = origins["data-dir"] == nil
        // A node that alternated between two directories could load an outdated store.
        let mustStay = hasDefaultDirectory && settings.savesOnStop && hasNode(in: spare.dataDirectory)
        let movesAll = settings.isStandalone && (!colliding.isEmpty || layers.areDefaultPortsTaken || mustStay)
        let origin = SettingOrigin.derived(from: "the client address")
        for (key, _, port) in movesAll ? spare.ports : colliding {
            if key == "admin.listen" { settings.adminListen.port = port } else { settings.clusterListen.port = port }
            origins[key] = origin
        }
        if movesAll, hasDefaultDirectory {
            (settings.dataDirectory, origins["data-dir"]) = (spare.dataDirectory, origin)
        }
        if settings.isStandalone, !movesAll { self.spare = spare }
        return movesAll
    }

    /// Puts the data directory of a new node beside the file of `-e`, whose volume may be all that outlasts the process.
    private mutating func follow(memoryFile file: String) {
        let directory = file + ".henge"
        guard let obstacle = obstacle(toDataDirectory: directory) else {
            (settings.dataDirectory, origins["data-dir"]) = (directory, .derived(from: "-e"))
            return
        }
        notes.append(
            "-e: the items are saved in the data directory, and SIGUSR1 does not stop the node, because \(obstacle)"
        )
    }

    private func obstacle(toDataDirectory directory: String) -> String? {
        // The container image always sets the variable, so it does not show a choice.
        switch origins["data-dir"] {
        case .flag, .file: return "data-dir is set"
        case .builtIn, .environment, .derived, nil: break
        }
        if hasNode(in: directory) { return nil }
        if hasNode(in: settings.dataDirectory) { return "\(settings.dataDirectory) has a node already" }
        let parent = directory.lastIndex(of: "/").map { String(directory[...$0]) } ?? "."
        guard layers.isWritable(parent) else { return "\(parent) is not writable" }
        let socket = origins["admin.socket"] == nil ? "\(directory)/\(NodeSettings.adminSocketName)" : ""
        return socket.utf8.count > NodeSettings.socketPathBytesMax ? "\(socket) is too long for a socket path" : nil
    }

    /// Whether a node has started with that data directory.
    private func hasNode(in directory: String) -> Bool { layers.hasFile(directory + "/node.json") }

    private mutating func fitMemoryOption() {
        // In a memcached.conf, the flag is "-m in FILE".
        if case .flag(let flag) = origins["store.memory"], flag.split(separator: " ").first == "-m" {
            if let allowance = MemoryAllowance(memcachedBytes: settings.memoryBytes) { fit(allowance, "-m") }
        } else if let allowance = MemoryAllowance(fitting: settings) {
            fit(allowance, "the memory limit")
        }
    }

    private mutating func fit(_ allowance: MemoryAllowance, _ cause: String) {
        if origins["workers"] == nil, settings.workers > allowance.workersMax {
            (settings.workers, origins["workers"]) = (allowance.workersMax, .derived(from: cause))
        }
        if origins["store.buffer-memory"] == nil, settings.bufferBytes > allowance.bufferBytes {
            (settings.bufferBytes, origins["store.buffer-memory"]) = (allowance.bufferBytes, .derived(from: cause))
        }
        settings.memoryAllowance = allowance
        settings.withheldBytes = allowance.withheldBytes(for: settings)
    }
}
