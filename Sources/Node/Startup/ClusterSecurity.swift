import ClusterControl
import ClusterCore
import Encryption
package import HengeCommands
import Logging
import Persistence
package import Settings

/// Which cluster keys a node starts with, and where it may listen and whom it admits if it has none.
package enum ClusterSecurity {
    /// The keys of the data directory or of the settings; nil where there are none.
    static func keyRing(
        in directory: DirectoryContents,
        _ settings: NodeSettings,
        _ logger: Logger
    ) throws(CommandError) -> KeyRing? {
        let configured = try settings.clusterKeyFile.map(key(in:))
        let keyRing = directory.keyRingToUse(configured: configured)
        if let stored = directory.keyRing, keyRing != stored {
            logger.notice(
                "this node has never joined a cluster, so --cluster-key-file takes precedence over its keyring",
                metadata: ["old-key": "\(stored.active)", "file-key": "\(configured?.description ?? "none")"]
            )
        } else if let keyRing, let configured, keyRing[configured.id] == nil {
            logger.warning(
                "the key in --cluster-key-file is not in the node's keyring, which takes precedence: update the file",
                metadata: [
                    "file-key": "\(configured)",
                    "ring-keys": "\(keyRing.ids.map(\.description).joined(separator: " "))",
                ]
            )
        }
        return keyRing
    }

    static func key(in file: String) throws(CommandError) -> ClusterKey {
        try AccessFiles.requirePrivate(file, "cluster key file")
        do {
            return try ClusterKeyText.read(
                file,
                try CommandContext.readFile(file, bytesMax: ClusterKeyText.fileBytesMax)
            )
        } catch {
            throw CommandError(.usage, "cannot read the cluster key: \(error)")
        }
    }

    /// Whether the node must refuse all other nodes and gateways. Without a key, any local user could start one, and so
    /// bypass what restricts the clients.
    ///
    /// Throws if the node has, or is meant to have, other members.
    static func isIsolated(
        _ settings: NodeSettings,
        hasKey: Bool,
        directory: () throws(CommandError) -> DirectoryContents
    ) throws(CommandError) -> Bool {
        guard !hasKey, !settings.isInsecure, settings.restrictsClients else { return false }
        guard settings.seeds.isEmpty, try directory().identity.memory.members?.isEmpty != false else {
            throw needsKey(settings)
        }
        return true
    }

    /// Throws if a node or a gateway is connected to the running node, which isolation would cut off.
    package static func requireNoPeers(_ settings: NodeSettings) throws(CommandError) {
        if SocketTable.tcpPorts(in: .established).contains(settings.clusterListen.port) { throw needsKey(settings) }
    }

    private static func needsKey(_ settings: NodeSettings) -> CommandError {
        let cause =
            settings.usersFile != nil
            ? "the clients' login" : settings.tlsClientAuthority != nil ? "client certificates" : "the socket's mode"
        // The address is on loopback by now. With `insecure` alone, its default would be open to other hosts too.
        return CommandError(
            .usage,
            """
            without a cluster key, any local user can bypass \(cause) with a node or gateway of their own: stop all \
            nodes and add key-file = "FILE" under [cluster] (--cluster-key-file; 'henge keyring generate' creates a \
            key); if you trust all local users, add insecure = true and listen = "\(settings.clusterListen)" there instead
            """
        )
    }

    /// Without a key, restricts the cluster port to loopback unless `--insecure` is set.
    static func settings(
        _ settings: NodeSettings,
        _ keyRing: KeyRing?,
        _ logger: Logger
    ) throws(CommandError) -> NodeSettings {
        guard keyRing == nil else { return settings }
        guard settings.gatewaysFile == nil else {
            throw CommandError(
                .usage,
                "without a cluster key, anyone may do what a gateway key allows: pass --cluster-key-file, or remove --gateways-file"
            )
        }
        let address = try Endpoint(resolving: settings.clusterListen).address
        if address.isLoopback { return settings }
        if settings.isInsecure {
            logger.warning(
                "cluster traffic is not encrypted: anyone who can reach the cluster port can take over the cluster",
                metadata: ["cluster": "\(settings.clusterListen)", "because": "--insecure and no --cluster-key-file"]
            )
            return settings
        }
        let isMeantForOthers = settings.advertise != nil || settings.seeds.contains { !NodeSettings.isLoopback($0) }
        guard address.isUnspecified, !isMeantForOthers else {
            throw CommandError(
                .usage,
                """
                cluster traffic on \(settings.clusterListen) would not be encrypted: pass the same \
                --cluster-key-file to all nodes ('henge keyring generate' creates a key), or pass --insecure
                """
            )
        }
        var local = settings
        local.clusterListen.host = if case .v6 = address { "::1" } else { "127.0.0.1" }
        logger.warning(
            "no cluster key: the cluster port listens on loopback only; pass --cluster-key-file or --insecure",
            metadata: ["cluster": "\(local.clusterListen)"]
        )
        return local
    }
}
