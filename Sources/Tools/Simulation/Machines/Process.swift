import CacheNode
import CacheStore
import ClusterControl
import ClusterCore
import Membership
import PeerProtocol
import Raft

/// What one thread of a node posts to another.
enum ThreadMessage {
    case topology(Topology)
    case relays([NodeID: NodeID])
    case complete([Turn.Completion])
    case signals([ReplicationSignal])
    case connection(peer: PeerNumber, worker: UInt8, isUp: Bool)
    case interruption(from: PeerNumber)
    /// For a gateway.
    case access(ApplicationList, level: UInt64)
    /// For a node.
    case applications(ApplicationList, hadLease: Bool)
    case drainClients
    /// Clients are paused for a hot restart.
    case endWaits
    case command(ReplicationCommand)
    case ringBuilt(RingOrder.Result)
}

/// One TCP connection between two threads of two nodes, as both kernels see it.
final class Connection {
    struct End {
        var isOpen = false
        /// When the last bytes towards this end arrive: a connection does not reorder.
        var lastArrival: UInt64 = 0
        /// When the last bytes towards this end have left the other, if links have a limited speed.
        var busyUntil: UInt64 = 0
        /// Bytes towards this end that a fault holds back.
        var held: [[UInt8]] = []
        /// The other end's close follows the held bytes.
        var isCloseHeld = false
        /// This end's timeout is scheduled.
        var willGiveUp = false
        /// Frames that this end has not sent, and whether they leave with the present turn.
        var output: [UInt8] = []
        var isDirty = false

        mutating func takeOutput() -> [UInt8] {
            isDirty = false
            return exchange(&output, with: [])
        }
    }

    let id: UInt32
    let opener: Process
    let openerThread: Int
    /// The member that the opener intends to reach.
    let peer: PeerNumber
    let target: Int
    /// Nil for a direct connection.
    var relay: Process?
    var acceptor: Process?
    var acceptorThread = 0
    var acceptorPeer = PeerNumber.none
    var atOpener = End(isOpen: true)
    var atAcceptor = End()

    init(id: UInt32, opener: Process, openerThread: Int, peer: PeerNumber, target: Int) {
        self.id = id
        self.opener = opener
        self.openerThread = openerThread
        self.peer = peer
        self.target = target
    }
}

/// A thread of a node: 0 is the control thread, the last one is the replication thread, the others are workers.
final class SimulatedThread {
    enum Role {
        case control
        case worker
        case replication
    }

    let index: Int
    let role: Role
    /// Of the control thread; the others use its turn only.
    var call = ControlCall(now: Now(instant: Instant(nanoseconds: 0), unixMilliseconds: 0))
    var rules: LinkRules
    var links: [UInt32: Connection] = [:]
    /// Of those, the ones that gateways have opened.
    var gatewayLinks: [UInt32: GatewayLink] = [:]
    var feed = TopologyFeed()
    /// Connections that have output of this turn, in order.
    var dirty: [Connection] = []
    /// Connections with non-urgent frames that wait to be batched, and the deadline for sending those.
    var patient: [Connection] = []
    var patientUntil = UInt64.max
    /// A worker's cork, and the latest end of the next iteration while frames are corked.
    var cork = LinkCork()
    var corkedUntil = UInt64.max
    /// The time of the scheduled wake-up, if any.
    var wakeAt: UInt64?
    var lastPost: UInt64 = 0

    init(index: Int, role: Role, isGateway: Bool = false, rules: NodeRules) {
        self.index = index
        self.role = role
        self.rules = LinkRules(
            clusterName: World.clusterName,
            isGateway: isGateway,
            rules: rules.replication,
            clusterRules: rules.cluster
        )
    }

    /// As in its `hello`.
    var worker: UInt8 { role == .replication ? Hello.replicationWorker : UInt8(max(0, index - 1)) }

    var turn: Turn {
        _read { yield call.turn }
        _modify { yield &call.turn }
    }
}

/// A worker's data plane, at a stable address.
final class WorkerBox {
    var plane: DataPlane

    init(plane: consuming DataPlane) {
        self.plane = plane
    }
}

/// One process of a node or gateway.
final class Process {
    let node: SimulatedNode
    let number: Int
    /// The newest cluster version that its program supports.
    let program: ClusterVersion
    /// Increases when the process is fenced and rejoins.
    var generation: UInt64
    let shards: ShardTable
    var control: ControlPlane
    var replication: ReplicationPlane
    /// What the control plane last passed to the workers. Its first iteration sets it.
    var clockSetting = ClockSetting(origin: 0)
    var workers: [WorkerBox] = []
    var keptDeletes: KeptDeletes?
    /// When the writer of their files runs next.
    var savesDeletesAt = UInt64.max
    /// Nil until the first topology.
    var paths: SimulatedPaths?
    var openMisses: OpenMisses?
    /// The list by which it admits clients.
    var applications = ApplicationList()
    /// Whether a hot restart has started it.
    var isSuccessor = false
    /// Nil for a node.
    var gateway: SimulatedGateway?
    /// Nil without the disk tier.
    var disk: DiskDriver?
    var tierWatch = TierWatch()
    var shardCheck = ShardCheck()
    var controlCheck = ControlCheck()
    var outageMisses = WatchedCounter()
    var expiredRequests = WatchedCounter()
    var diskTimeouts = WatchedCounter()
    /// The frames and datagrams that it has received.
    var received = NodeWork()
    var threads: [SimulatedThread] = []
    /// The virtual time span of the current iteration, which all workers share, if iterations take time.
    var workersTurn: Range<UInt64> = 0..<0
    var isAlive = true
    var isPaused = false
    /// Nil while its replication thread runs as soon as it has work.
    var slowThread: SlowThread?
    var wasToldToStop = false
    /// See `KeptMemory.hashes`.
    var checkpointHashes: Set<UInt64> = []
    var hasHadLease = false
    /// The latest of those that refer to its log.
    var lastSignals: [ReplicationSignal] = []
    /// It has neither a predecessor's items nor a disk tier.
    var hasStartedEmpty = false
    /// When it last went on without a quorum, unless it has discarded that side since.
    var forkedAt: UInt64?
    /// Whether it has discarded its side of a split.
    var hasRejoined = false
    /// The members whose present generation its gossip has declared down.
    var downMembers: Set<NodeID> = []
    /// When its disk has finished all syncs that were asked for.
    var lastSyncEnd: UInt64 = 0
    /// When its last pause began and ended.
    var pausedAt: UInt64 = 0
    var resumedAt: UInt64 = 0
    /// What came while the process was paused.
    var backlog: [Event.Kind] = []
    /// When its machine lost its power, if it did.
    var lostPowerAt: UInt64?
    /// Whether clients may connect.
    var isOpen = false
    var clients: [Client] = []
    var drainFinished = false
    /// Slices that nobody served when the drain was done.
    var awaitedSlices: Set<Int> = []
    let arena: SimulatedArena
    var checkpoint: KeptMemory?
    /// What it has started from, unless a hot restart has passed that on.
    var savedStore: KeptMemory?
    /// A hot restart waits for the requests in flight.
    var areClientsPaused = false

    init(
        node: SimulatedNode,
        number: Int,
        generation: UInt64,
        arena: SimulatedArena,
        shards: ShardTable,
        control: consuming ControlPlane
    ) {
        self.arena = arena
        replication = ReplicationPlane(
            shards: shards,
            nodeGeneration: NodeGeneration(node: node.id, generation: generation),
            topology: control.topology,
            configuration: control.configuration.replication
        )
        self.node = node
        self.number = number
        program = node.program
        self.generation = generation
        self.shards = shards
        self.control = control
    }

    var replicationThread: SimulatedThread { threads[threads.count - 1] }
}

/// The cluster log on a machine's disk: as in the page cache, and as it would be after a power loss.
struct SimulatedLogDisk {
    private enum Change {
        case write(LogWrite)
        case replacement(StoredLog)
    }

    private(set) var log = StoredLog()
    private var syncedLog = StoredLog()
    /// The changes that are not durable yet, oldest first.
    private var unsynced: [Change] = []
    private var syncedCount = 0

    /// Returns how many changes there have been, for `sync`.
    mutating func apply(_ write: LogWrite) -> Int {
        log.apply(write)
        unsynced.append(.write(write))
        return syncedCount + unsynced.count
    }

    /// The same for a replacement of the whole log.
    mutating func replace(by stored: StoredLog) -> Int {
        log = stored
        unsynced.append(.replacement(stored))
        return syncedCount + unsynced.count
    }

    /// Makes at least that many changes durable.
    mutating func sync(_ count: Int) {
        while syncedCount < count, !unsynced.isEmpty {
            switch unsynced.removeFirst() {
            case .write(let write): syncedLog.apply(write)
            case .replacement(let stored): syncedLog = stored
            }
            syncedCount += 1
        }
    }

    mutating func losePower() {
        log = syncedLog
        syncedCount += unsynced.count
        unsynced = []
    }
}

/// A machine with its clock, its address and its disk.
final class SimulatedNode {
    enum Role {
        case member
        /// A clone that is seeded only with these other clones.
        case outsider(seeds: [Int])
        /// A clone or a machine of a second cluster that never starts again.
        case removed
        /// A former member that never starts again.
        case retired
    }

    let index: Int
    /// What resolves to its address, and what schedules call it.
    let host: String
    /// The node's name in the cluster.
    var name: String
    var endpoint: Endpoint
    /// It belongs to a cluster of `addCluster`.
    var isStranger = false
    var role = Role.member
    var clock: MachineClock
    var process: Process?
    /// The machine is off, so connection attempts are not even refused.
    var isPoweredOff = false
    var takesClients = true
    /// When its last process ended.
    var endedAt: UInt64?

    var directory: DataDirectory
    var backup: DataDirectory?
    /// Of the disk tier.
    var disk: SimulatedDisk?
    var savesOnStop = false
    /// Whether it was to start while its last process was still stopping, and has not started since.
    var hasMissedStart = false
    /// What the last process has left for the next one.
    var keptMemory: KeptMemory?
    var handoff: Handoff?
    /// How long a sync takes at least.
    var syncMilliseconds: UInt64 = 0

    /// The newest cluster version that the installed program supports.
    var program: ClusterVersion
    var replicas: Int
    var partition: PartitionPolicy
    var fenceDelayMilliseconds = ClusterSettings.defaultFenceDelayMilliseconds

    init(index: Int, options: WorldOptions, random: inout Xoshiro256) {
        self.index = index
        directory = DataDirectory(id: NodeID(using: &random))
        host = "n\(index + 1)"
        name = host
        endpoint = Endpoint(.v4(0x0a00_0001 + UInt32(index)), port: 11_311)
        clock = MachineClock(skewMillisecondsMax: options.skewMilliseconds, using: &random)
        program = options.program
        replicas = options.replicas
        partition = options.partition
    }

    var id: NodeID { directory.id }
    var isMember: Bool { if case .member = role { true } else { false } }
    var isRetired: Bool { if case .retired = role { true } else { false } }

    func instant(at time: UInt64) -> Instant { clock.instant(at: time) }

    func now(at time: UInt64) -> Now {
        Now(instant: instant(at: time), unixMilliseconds: clock.unixMilliseconds(at: time))
    }

    func time(of instant: Instant) -> UInt64 { clock.time(of: instant) }

    /// Draws the next generation and stores it.
    func raiseGeneration(at time: UInt64) -> UInt64 {
        directory.raiseGeneration(unixMilliseconds: clock.unixMilliseconds(at: time))
        return directory.generation
    }
}
