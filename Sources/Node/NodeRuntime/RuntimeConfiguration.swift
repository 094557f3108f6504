import Accounts
package import CacheNode
package import CacheStore
package import ClusterControl
package import ClusterCore
package import Encryption
package import Membership
package import Raft
package import Reactor
package import TLS

/// What may change while a node runs.
package struct LiveSettings: Sendable {
    /// Client connections at a time.
    package var connectionsMax: Int
    /// After how many seconds of silence a client is disconnected; 0 is never.
    package var idleTimeoutSeconds: Int
    package var control = ChangeableSettings()
    /// The certificates presented to TLS clients; set if any listener is `secured`.
    package var certificates: TLSContext?
    /// Links from gateways at a time, unless the limit on open files allows fewer.
    package var gatewayLinksMax = 16_384
    /// A gateway's own key.
    package var gatewayKey: ClusterKey?
    /// The node refuses all other nodes and gateways, because it has no key that would tell them from any local user's.
    package var isIsolated = false

    package init(connectionsMax: Int, idleTimeoutSeconds: Int) {
        self.connectionsMax = connectionsMax
        self.idleTimeoutSeconds = idleTimeoutSeconds
    }
}

/// All that a node needs to start, resolved and checked.
package struct RuntimeConfiguration: Sendable {
    package var name: String
    package var clusterName: String
    /// Where clients connect.
    package var clientPlaces: [ClientPlace]
    /// UDP for gossip and TCP for links.
    package var clusterListen: Endpoint
    package var workers: Int
    package var shards: Int
    package var memoryBytes: Int
    /// See `StoreConfiguration`.
    package var withheldBytes = 0
    package var itemBytesMax: Int
    /// Nil without a disk tier.
    package var disk: DiskConfiguration?
    /// Whether the disk tier may use Linux AIO.
    package var allowsAIO = true
    /// The initial values of the reloadable settings.
    package var live: LiveSettings
    package var verbosity: Int
    package var onStop: NodeLifecycle.StopAction
    package var control: ControlConfiguration
    package var dataPlane: DataPlaneConfiguration
    package var membership: MembershipConfiguration
    package var own: MemberRecord
    package var seeds: [HostAndPort]
    package var remembered: [Endpoint]
    package var randomSeed: UInt64
    package var gossip: GossipTransport
    /// The cluster keys; nil if cluster traffic is unencrypted.
    package var keyRing: KeyRing?
    /// The program's version, which a gateway reports to the nodes.
    package var version = ""
    /// Only `stats settings` uses these two.
    package var backlog = 1024
    package var prefixSeparator = ":"
    /// The size of the table of open misses; see `OpenMisses`.
    package var openMissesMax = OpenMisses.countMaxDefault
    /// What the disk holds of the cluster log.
    package var storedLog = StoredLog()
    /// What the node remembers about its cluster.
    package var memory = ClusterMemory()
    /// The cluster version of the data directory.
    package var storedVersion = ClusterVersion.first
    /// Nil if a setting gives the node's IP address, which then never changes.
    package var addressGuard: AddressGuard?
    /// Nil on a machine whose host offers no clock.
    package var hostClock: HostClock?
    /// Why the process does not read locally: at all, or with `needsLoopback` from other hosts. Nil if it does.
    package var localReadObstacle: LocalReadObstacle?

    /// What a gateway's first hellos have as `Hello.accessLevel`.
    var firstAccessLevel: UInt64? { live.control.access.isGateway && live.control.access.followsList ? 0 : nil }

    /// Whether the node knows no other, and so will soon answer by itself.
    package var startsAlone: Bool { seeds.isEmpty && (memory.members ?? []).isEmpty }

    /// Whether the client port listens from the start; see `ClientPort`.
    package var opensPortFirst: Bool { startsAlone || memory.members != nil }

    /// Takes the list in the data directory, which holds from the first client on.
    package func adopting(stored applications: ApplicationList) -> Self {
        var result = self
        result.control.storedApplications = applications
        result.dataPlane.users = live.control.access.users(under: applications)
        return result
    }

    package var store: StoreConfiguration {
        var store = StoreConfiguration(memoryBytes: memoryBytes, itemBytesMax: itemBytesMax)
        store.withheldBytes = withheldBytes
        if dataPlane.near.awaitsMemory { store.yieldedBytes = dataPlane.near.memoryBytes * workers }
        store.disk = disk
        return store
    }

    /// How gossip travels.
    package enum GossipTransport: Sendable {
        case udp
        case tcp
    }

    package init(
        name: String,
        clusterName: String,
        clientPlaces: [ClientPlace],
        clusterListen: Endpoint,
        workers: Int,
        shards: Int,
        memoryBytes: Int,
        itemBytesMax: Int,
        live: LiveSettings,
        verbosity: Int,
        onStop: NodeLifecycle.StopAction,
        control: ControlConfiguration,
        dataPlane: DataPlaneConfiguration,
        membership: MembershipConfiguration,
        own: MemberRecord,
        seeds: [HostAndPort],
        remembered: [Endpoint],
        randomSeed: UInt64,
        gossip: GossipTransport,
        keyRing: KeyRing?
    ) {
        self.gossip = gossip
        self.keyRing = keyRing
        self.name = name
        self.clusterName = clusterName
        self.clientPlaces = clientPlaces
        self.clusterListen = clusterListen
        self.workers = workers
        self.shards = shards
        self.memoryBytes = memoryBytes
        self.itemBytesMax = itemBytesMax
        self.live = live
        self.verbosity = verbosity
        self.onStop = onStop
        self.control = control
        self.control.changeable = live.control
        self.dataPlane = dataPlane
        self.membership = membership
        self.own = own
        self.seeds = seeds
        self.remembered = remembered
        self.randomSeed = randomSeed
    }
}
