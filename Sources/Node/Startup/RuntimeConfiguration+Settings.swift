import CacheNode
import ClusterControl
import ClusterCore
import Encryption
import HengeCommands
import Membership
import NodeRuntime
import PeerProtocol
import Persistence
import Reactor
import Settings

extension RuntimeConfiguration {
    /// Resolves addresses and checks what the settings cannot check alone.
    ///
    /// - Parameter isOnLoopback: whether its nodes may be on loopback; nil if the process's own address says that.
    static func make(
        _ settings: NodeSettings,
        _ identity: NodeIdentity,
        _ keyRing: KeyRing?,
        _ live: LiveSettings,
        isOnLoopback: Bool? = nil
    ) throws(CommandError) -> RuntimeConfiguration {
        if settings.isWitness, settings.seeds.isEmpty {
            throw CommandError(.usage, "a witness cannot run alone: list the cluster's nodes in --seeds")
        }
        let addresses = try NodeAddresses(settings, members: identity.rememberedEndpoints)
        let (advertised, cluster, clients, secured) = (
            addresses.choice.address, addresses.cluster, addresses.clients, addresses.secured
        )
        let local = settings.unixSocket.map { ClientPlace.local(path: $0, mode: UInt32(settings.unixMode)) }
        let admin = try Endpoint(resolving: settings.adminListen)

        var control = ControlConfiguration()
        control.replication.replicas = settings.replicas
        control.replication.partition = settings.partition
        control.replication.fenceDelayMilliseconds = settings.fenceDelayMilliseconds
        control.replication.grantsMax = settings.maxLocalKeys
        control.replication.buffers = BufferLimits(workerBytes: settings.workerBufferBytes)
        control.replication.growChangedKeys(memoryBytes: settings.memoryBytes)
        control.workers = settings.workers
        control.itemBytesMax = settings.isWitness ? 0 : settings.itemBytesMax
        control.hasDiskTier = settings.disk.file != nil
        control.usesDatagrams = settings.gossip != .tcp
        var dataPlane = DataPlaneConfiguration()
        dataPlane.itemBytesMax = settings.itemBytesMax
        dataPlane.buffers = control.replication.buffers
        dataPlane.sharesShards = settings.workers > 1
        dataPlane.hasCertificates = settings.hasTLSListener
        for listener in settings.tenantListeners {
            dataPlane.listenerTenants[StoredKey.number(ofTenant: listener.tenant)] = listener.tenant
        }
        (dataPlane.listings, dataPlane.allowsFlush) = (settings.listings, !settings.disablesFlush)
        dataPlane.allowsWatch = !settings.disablesWatch
        dataPlane.readMilliseconds = settings.readTimeoutMilliseconds
        dataPlane.writeMilliseconds = settings.writeTimeoutMilliseconds
        let clocks = ClockSurvey()
        let reads = ReadPlan(settings, clocks.evidence, isOnLoopback: isOnLoopback ?? advertised.isLoopback)
        (control.replication.reads, dataPlane.near) = (reads.place, reads.near)
        // A node without seeds is usually alone, and then has no near cache.
        let nearBytes = reads.near.awaitsMemory && !settings.seeds.isEmpty ? settings.sharedNearBytes : 0
        var membership = MembershipConfiguration()
        membership.clusterName = settings.clusterName
        membership.hasGroupSeed = settings.hasGroupSeed(hostName: HostFacts.currentName)
        if keyRing != nil { membership.datagramBytesMax -= GossipEncryptor.overheadBytes }

        let own = MemberRecord(
            id: identity.id,
            generation: identity.generation,
            name: settings.name,
            zone: MemberRecord.zone(named: settings.zone),
            weight: settings.isWitness ? 0 : UInt32(settings.weightThousandths),
            client: clients.first.map { shown($0, advertised) } ?? Endpoint(advertised, port: 0),
            securedClient: secured.first.map { shown($0, advertised) },
            cluster: shown(cluster, advertised),
            admin: shown(admin, advertised),
            protocolVersion: Frame.version,
            memoryBytes: settings.isWitness ? 0 : UInt64(settings.memoryBytes - settings.withheldBytes - nearBytes),
            sawThree: identity.sawThree
        )
        var random = SystemRandomNumberGenerator()
        var configuration = RuntimeConfiguration(
            name: settings.name,
            clusterName: settings.clusterName,
            clientPlaces: clients.map { .open($0) } + secured.map { .secured($0) } + (local.map { [$0] } ?? [])
                + addresses.tenantPlaces,
            clusterListen: cluster,
            workers: settings.workers,
            shards: StoreOpener.newShardCount(settings),
            memoryBytes: settings.memoryBytes,
            itemBytesMax: settings.itemBytesMax,
            live: live,
            verbosity: settings.logLevel == .debug || settings.logLevel == .trace ? 1 : 0,
            onStop: {
                switch settings.onStop {
                case .handOff: .handOff
                case .drain: .drain
                case .none: .none
                }
            }(),
            control: control,
            dataPlane: dataPlane,
            membership: membership,
            own: own,
            seeds: settings.seeds,
            remembered: identity.rememberedEndpoints,
            randomSeed: random.next(),
            gossip: settings.gossip == .tcp ? .tcp : .udp,
            keyRing: keyRing
        )
        if settings.advertisedHost.flatMap({ IPAddress($0) }) == nil {
            let isRouted = settings.advertisedHost == nil
            configuration.addressGuard = AddressGuard(advertised, isRouted: isRouted, peer: addresses.choice.peer)
        }
        configuration.withheldBytes = settings.withheldBytes
        (configuration.hostClock, configuration.localReadObstacle) = (clocks.hostClock, reads.obstacle)
        try configuration.addDisk(settings)
        configuration.backlog = settings.backlog
        configuration.prefixSeparator = String(Unicode.Scalar(settings.prefixSeparator))
        configuration.openMissesMax = settings.openMissesMax
        configuration.memory = identity.memory
        configuration.storedVersion = identity.version
        return configuration
    }

    /// For a gateway, which has a new id at each start.
    static func make(
        gateway settings: NodeSettings,
        _ live: LiveSettings
    ) throws(CommandError) -> RuntimeConfiguration {
        // It has no cluster address, and needs no route to its seeds yet.
        var local = settings
        (local.seeds, local.clusterListen) = ([], HostAndPort(host: "127.0.0.1", port: 0))
        var configuration = try make(
            local,
            NodeIdentity(),
            live.gatewayKey.map { KeyRing($0) },
            live,
            isOnLoopback: settings.seeds.contains(where: NodeSettings.isLoopback)
        )
        var random = SystemRandomNumberGenerator()
        configuration.own = MemberRecord(
            id: NodeID(using: &random),
            generation: 1,
            name: settings.name,
            zone: MemberRecord.zone(named: settings.zone),
            client: configuration.own.client,
            securedClient: configuration.own.securedClient,
            cluster: configuration.own.cluster,
            admin: configuration.own.admin
        )
        (configuration.seeds, configuration.memoryBytes) = (settings.seeds, 0)
        configuration.dataPlane.gatewayReads = .nearest
        return configuration
    }

    /// Where others reach a socket that listens on every address.
    private static func shown(_ endpoint: Endpoint, _ advertised: IPAddress) -> Endpoint {
        endpoint.address.isUnspecified ? Endpoint(advertised, port: endpoint.port) : endpoint
    }
}
