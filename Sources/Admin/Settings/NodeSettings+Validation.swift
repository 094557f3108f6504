package import ClusterCore

extension NodeSettings {
    /// Throws the first of `faults`.
    package func validate() throws(SettingsError) {
        if let first = faults.first { throw first }
    }

    /// What is out of range or contradicts something else.
    package var faults: [SettingsError] {
        var list = FaultList()
        list.check(
            Self.isName(name),
            "name '\(name)' must be 1 to 63 letters, digits, '.', '_' or '-', and must not start with '.'"
        )
        list.check(
            !clusterName.isEmpty && clusterName.utf8.count <= Self.nameBytesMax && Self.isPrintable(clusterName),
            "cluster name '\(clusterName)' must be 1 to 63 printable bytes"
        )
        list.check(
            zone.utf8.count <= Self.nameBytesMax && Self.isPrintable(zone),
            "zone '\(zone)' must be at most 63 printable bytes"
        )
        list.check(
            !dataDirectory.isEmpty && !dataDirectory.utf8.contains(0),
            "data-dir is empty: set it to a writable directory"
        )
        checkClients(&list)
        list.check(seeds.count <= Self.seedsMax, "cluster.seeds has more than \(Self.seedsMax) addresses")
        list.check((0...4).contains(replicas), "replicas must be from 0 to 4, not \(replicas)")
        list.check((1...100_000).contains(weightThousandths), "weight must be from 0.001 to 100")
        list.check(
            (1...Self.workersMax).contains(workers),
            "workers must be from 1 to \(Self.workersMax), not \(workers)"
        )
        list.check((1...1_000_000).contains(maxConnections), "max-connections must be from 1 to 1000000")
        list.check((0...86_400).contains(idleTimeoutSeconds), "idle-timeout must be from 0 to 86400 seconds")
        let fenceDelays = ClusterSettings.fenceDelayMillisecondsRange
        list.check(
            fenceDelays.contains(fenceDelayMilliseconds),
            "fence-delay must be from \(fenceDelays.lowerBound) to \(fenceDelays.upperBound) milliseconds"
        )
        list.check((0...86_400).contains(rereplicationDelaySeconds), "fill-delay must be from 0 to 86400 seconds")
        list.check(
            (0...Self.finalizeDelaySecondsMax).contains(finalizeDelaySeconds),
            "finalize-delay must be from 0 to \(Self.finalizeDelaySecondsMax) seconds"
        )
        list.check(
            memoryBytes >= Self.memoryBytesMin,
            """
            memory \(Units.text(bytes: memoryBytes)) is less than the minimum of \
            \(Units.text(bytes: Self.memoryBytesMin))
            """
        )
        list.check(
            isGateway || memoryBytes <= memoryBytesAvailable,
            """
            memory \(Units.text(bytes: memoryBytes)) is more than the \(memoryBytesAvailable >> 20)MiB that this \
            machine or the process's cgroup limit allows: lower --memory
            """
        )
        let missingBytes = memoryAllowance?.missingBytes(for: self) ?? 0
        list.check(
            missingBytes == 0,
            """
            under load the node needs \((missingBytes >> 20) + 1)MiB more than the \(memoryBytesAvailable >> 20)MiB that \
            this machine or the process's cgroup limit allows: raise the limit, or lower --workers or --buffer-memory
            """
        )
        list.check((1024...(128 << 20)).contains(itemBytesMax), "max-item-size must be from 1 KiB to 128 MiB")
        list.check(
            isGateway || itemBytesMax <= memoryBytes / shardCount / 2,
            "max-item-size \(Units.text(bytes: itemBytesMax)) is more than half of memory "
                + "\(Units.text(bytes: memoryBytes)): raise memory or lower max-item-size"
        )
        list.check(!isGateway || !seeds.isEmpty, "a gateway needs the cluster addresses of some nodes: pass --seeds")
        // The highest number in a hello is that of the link for the topology.
        list.check(!isGateway || workers < Self.workersMax, "a gateway has at most \(Self.workersMax - 1) workers")
        list.check(
            !cacheAside.exceptions.contains(CacheAsideSettings.allKeys),
            "cache-aside.except has '*', which would leave no keys: list prefixes such as 'session:'"
        )
        if hasNearMemory { checkNearCache(&list) }
        if !isGateway { checkDisk(&list) }
        checkListeners(&list)
        checkAdmin(&list)
        checkAdvertised(&list)
        return list.all
    }

    /// Warnings to log at startup about settings that are valid but questionable.
    package var warnings: [String] {
        var warnings = PrefixAdvice.warnings(for: cacheAside)
        if !hasTLSListener, tlsCertificate != nil {
            warnings.append("client.tls-certificate is set, but there is no TLS listener: set client.listen-tls")
        }
        if gatewayKeyFile != nil, gatewaysFile == nil, !isGateway, !isFromInit {
            warnings.append("nodes list their gateways' keys in cluster.gateways-file, which is not set")
        }
        if disk.directory != nil, disk.itemBytesMin >= itemBytesMax {
            warnings.append("disk.min-item is not below store.max-item-size, so the disk tier stays empty: lower it")
        }
        if memoryBytes > memoryBytesUnthrottled, !isGateway {
            warnings.append(
                """
                memory \(Units.text(bytes: memoryBytes)) is more than the cgroup's memory.high of \
                \(memoryBytesUnthrottled >> 20)MiB, above which the kernel throttles the node: lower --memory
                """
            )
        }
        return warnings
    }

    private func checkClients(_ list: inout FaultList) {
        list.check(
            !clientListen.isEmpty || !tlsListen.isEmpty || unixSocket != nil || !tenantListeners.isEmpty,
            "no client listener is configured: set client.listen, client.listen-tls or client.unix-socket"
        )
        for (name, places) in [("client.listen", clientListen), ("client.listen-tls", tlsListen)] {
            list.check(places.count <= Self.listenersMax, "\(name) has more than \(Self.listenersMax) addresses")
        }
        list.check(
            !hasTLSListener || (tlsCertificate != nil && tlsKey != nil),
            "client.listen-tls needs client.tls-certificate and client.tls-key"
        )
        let sockets = tenantListeners.map { ("the socket of tenant \($0.tenant)", $0.path) }
        for case (let name, let path?) in [("client.unix-socket", unixSocket)] + sockets {
            list.check(
                path.utf8.count <= Self.socketPathBytesMax,
                """
                \(name) is \(path.utf8.count) bytes long, but the limit for a socket path is \
                \(Self.socketPathBytesMax): choose a shorter path
                """
            )
        }
        let misplaced = unixSocket.flatMap { try? TenantListener($0, isSecured: false, defaultPort: 0) }
        list.check(
            misplaced?.path == nil,
            "client.unix-socket takes no tenant: put '\(unixSocket ?? "")' in client.listen (--listen)"
        )
        var names: [UInt32: String] = [:]
        for name in tenantListeners.map(\.tenant) {
            let other = names.updateValue(name, forKey: StoredKey.number(ofTenant: name)) ?? name
            list.check(other == name, "tenant names \(other) and \(name) hash to the same id: rename one")
        }
    }

    /// Whether the near cache has `nearMemoryBytes` of its own. Otherwise it has `sharedNearBytes`.
    package var hasNearMemory: Bool { isGateway || readsLocally == true }

    /// The near cache of a node whose local reads are on by default, which is a part of `memoryBytes`.
    package var sharedNearBytes: Int { min(nearMemoryBytes, (memoryBytes - withheldBytes) / 16) }

    var hasRoomForNearCaches: Bool { nearMemoryBytes / Self.nearWorkerBytesMin >= workers }

    private func checkNearCache(_ list: inout FaultList) {
        let size = "near-memory \(Units.text(bytes: nearMemoryBytes))"
        list.check(
            nearMemoryBytes == 0 || hasRoomForNearCaches,
            "\(size) leaves a worker less than \(Units.text(bytes: Self.nearWorkerBytesMin)): raise it, or set it to 0"
        )
        list.check(
            readsLocally != true || nearMemoryBytes > 0,
            "local-reads keeps its keys in the near cache, which is off: raise --near-memory"
        )
        list.check(
            nearMemoryBytes <= memoryBytesAvailable,
            "\(size) is more than this machine or the process's cgroup limit allows: lower --near-memory"
        )
    }

    private func checkDisk(_ list: inout FaultList) {
        list.check(
            disk.directory == nil || disk.sizeBytes > 0,
            "disk.path needs disk.size: pass the size of the tier's file, such as --disk-size 500G"
        )
        list.check(
            disk.directory != nil || disk.sizeBytes == 0,
            "disk.size needs disk.path: pass a directory on an SSD with --disk-path"
        )
        list.check(disk.file?.utf8.contains(0) != true, "disk.path contains a NUL byte: remove it")
    }

    private func checkAdmin(_ list: inout FaultList) {
        list.check(
            isAdminInsecure || Self.isLoopback(adminListen)
                || ((tokensFile != nil || isFromInit) && adminCertificate != nil),
            """
            admin.listen \(adminListen) is not a loopback address: set admin.tokens-file and admin.tls-certificate, or \
            pass --admin-insecure; for health probes and metrics scrapers, use --metrics-listen instead
            """
        )
        list.check(
            (adminCertificate == nil) == (adminKey == nil),
            "admin.tls-certificate and admin.tls-key must be set together"
        )
        let bytes = adminSocket.utf8.count
        list.check(
            bytes <= Self.socketPathBytesMax,
            """
            the admin socket path \(adminSocket) is \(bytes) bytes long, but the limit is \(Self.socketPathBytesMax): \
            set a shorter path with --admin-socket
            """
        )
    }

    /// Two listeners on one TCP port would fail later with "address in use", which does not identify the settings.
    private func checkListeners(_ list: inout FaultList) {
        let cluster = isGateway ? [] : [("cluster.listen", clusterListen)]
        let places: [(String, HostAndPort)] =
            clientAddresses.map { ($0.key, $0.place) } + cluster + [("admin.listen", adminListen)]
            + (metricsListen.map { [("admin.metrics-listen", $0)] } ?? [])
        for (index, (name, place)) in places.enumerated() {
            for (otherName, other) in places[..<index] {
                list.check(
                    !Self.overlap(other, place),
                    "\(otherName) \(other) and \(name) \(place) share a port: change one of them"
                )
            }
        }
    }

    /// Whether two listeners cannot both be bound.
    static func overlap(_ one: HostAndPort, _ other: HostAndPort) -> Bool {
        one.port == other.port && (one.host == other.host || covers(one, other) || covers(other, one))
    }

    /// Whether one place is the wildcard of the other's address family.
    private static func covers(_ wildcard: HostAndPort, _ place: HostAndPort) -> Bool {
        guard let address = IPAddress(wildcard.host), address.isUnspecified else { return false }
        switch (address, IPAddress(place.host)) {
        case (.v4, .v4), (.v6, .v6): return true
        case (_, nil): return true
        default: return false
        }
    }

    /// A node that advertises an unreachable address can join, but is then permanently marked as down.
    private func checkAdvertised(_ list: inout FaultList) {
        if let advertise {
            list.check(
                IPAddress(advertise) != nil || Self.isHostName(advertise),
                "advertise '\(advertise)' must be an IP address or a host name, without a port"
            )
        }
        let address = IPAddress(advertise ?? clusterListen.host)
        let source = advertise.map { "advertise \($0)" } ?? "cluster.listen \(clusterListen)"
        if advertise != nil {
            list.check(
                address?.isUnspecified != true,
                "\(source) is a wildcard address, which other nodes cannot reach: use auto or this node's address"
            )
        }
        guard let remote = seeds.first(where: { !Self.isLoopback($0) }) else { return }
        let isLocal = address?.isLoopback == true || advertise == "localhost" || clusterListen.host == "localhost"
        list.check(
            !isLocal,
            "\(source) is a loopback address, which seed \(remote) cannot reach: use a routable address"
        )
        list.check(
            !Self.isLinkLocal(address),
            "\(source) is a link-local address, which seed \(remote) may not reach: use a routable address"
        )
    }

    /// Whether a place is on this host for sure.
    package static func isLoopback(_ place: HostAndPort) -> Bool {
        place.host == "localhost" || IPAddress(place.host)?.isLoopback == true
    }

    /// 169.254.0.0/16 or fe80::/10.
    private static func isLinkLocal(_ address: IPAddress?) -> Bool {
        switch address {
        case .v4(let bits)?: bits >> 16 == 0xa9fe
        case .v6(let high, _)?: high >> 54 == 0x3fa
        case nil: false
        }
    }

    private static func isName(_ text: String) -> Bool {
        (1...nameBytesMax).contains(text.utf8.count) && text.first != "."
            && text.utf8.allSatisfy { byte in
                switch byte {
                case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                    UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "_"), UInt8(ascii: "-"):
                    true
                default: false
                }
            }
    }

    private static func isPrintable(_ text: String) -> Bool {
        text.unicodeScalars.allSatisfy { $0.value >= 0x20 && $0.value != 0x7f }
    }

    private static func isHostName(_ text: String) -> Bool {
        (1...253).contains(text.utf8.count)
            && text.split(separator: ".", omittingEmptySubsequences: false).allSatisfy { isName(String($0)) }
    }
}

/// What was found to be wrong.
private struct FaultList {
    private(set) var all: [SettingsError] = []

    mutating func check(_ holds: Bool, _ message: @autoclosure () -> String) {
        if !holds { all.append(SettingsError(message())) }
    }
}
