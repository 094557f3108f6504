package import Accounts
package import CacheNode
import ClusterControl
package import ClusterCore
package import Encryption
import PeerProtocol
import Reactor
import Synchronization
package import TLS

/// What the threads of a node share: mailboxes, the lease, counters. Everything here may be used from any thread.
package final class SharedState: Sendable {
    package let configuration: RuntimeConfiguration
    /// Nil on a gateway.
    package let shards: ShardTable?
    package let disk: DiskTier?
    package let openMisses: OpenMisses
    package let keptDeletes: KeptDeletes
    package let gateways = GatewayRegister()
    package let tenantRegister = TenantRegister()
    package let relays = RelayRegister()
    let localReads = LocalReadRegister()
    let workers: [WorkerPort]
    let control: ControlPort
    let replication: ReplicationPort
    /// The end of the node's lease, in nanoseconds of the monotonic clock.
    let leaseUntil = Atomic<UInt64>(0)
    let clock = SharedClock(SystemClock.read())
    /// Client connections that are open.
    let connections = Atomic<Int>(0)
    /// The limit on `connections`.
    let connectionsMax: Atomic<Int>
    let connectionShares = Mutex(ConnectionShares())
    /// The cluster's setting, which may differ from this node's.
    let replicas: Atomic<Int>
    private let published = Mutex<Topology?>(nil)
    /// The topology that a node has last given to its workers.
    package var topology: Topology? {
        get { published.withLock { $0 } }
        set { published.withLock { $0 = newValue } }
    }
    /// After how many seconds of silence a client is disconnected; 0 is never.
    let idleTimeoutSeconds: Atomic<Int>
    private let isolation: Atomic<Bool>
    /// See `LiveSettings.isIsolated`.
    package var isIsolated: Bool { isolation.load(ordering: .relaxed) }
    /// When the control loop last ran, for `/livez`.
    let controlTurnedAt = Atomic<UInt64>(0)
    let counters = RuntimeCounters()
    /// The traffic of the control and replication threads.
    let backgroundTraffic = TrafficCounters()
    let watchers: WatchHub
    /// At a hot restart: the connections from the restart before it that no worker has got yet.
    let unassigned = Promise<[KeptConnection]>()
    package let startedAt: Instant
    private let encryption: Mutex<EncryptionState>
    let logins: Logins
    let admissions: Admissions
    private let access: Mutex<Access>
    /// A gateway's `latencies` and `falseMissCount` at its last report.
    private let reported = Mutex((latencies: Latencies(), falseMisses: 0 as UInt64, refusals: 0 as UInt64))

    /// What authenticates clients.
    private struct Access {
        var users: Users?
        var certificates: TLSContext?
        var certificatesReadAt = SystemClock.monotonic()
        var refusedLogins: RefusedLogins?
    }

    /// Logins refused since the last log line about them.
    struct RefusedLogins {
        var count = 0
        /// Where the last one came from; nil: from this host.
        var address: IPAddress?
    }

    private struct EncryptionState {
        var ring: KeyRing?
        var metrics = EncryptionMetrics()
        /// Refusals that were already logged or queued for the log.
        var said: Set<Refusal> = []
        /// Refusals that the control loop has yet to log.
        var unsaid: [Refusal] = []
    }

    /// Who was refused, and why.
    struct Refusal: Hashable {
        var cause: EncryptionRefusal
        var address: IPAddress
    }

    /// The most distinct pairs of address and cause whose refusal is logged.
    static let refusalsSaidMax = 256

    /// The worker that sends a request's result. For a forwarded request, it owns the connection to the sender.
    func worker(for completion: Turn.Completion) -> Int { completion.worker(of: workers.count) }

    init(
        configuration: RuntimeConfiguration,
        shards: ShardTable?,
        disk: DiskTier? = nil,
        deletes: KeptDeletes.Contents = .init(),
        workers: [WorkerPort],
        control: ControlPort,
        replication: ReplicationPort,
        logins: Logins
    ) {
        self.logins = logins
        access = Mutex(Access(users: configuration.dataPlane.users, certificates: configuration.live.certificates))
        admissions = Admissions(configuration.live.control.access, configuration.control.storedApplications)
        connectionsMax = Atomic(configuration.live.connectionsMax)
        replicas = Atomic(configuration.control.replication.replicas)
        idleTimeoutSeconds = Atomic(configuration.live.idleTimeoutSeconds)
        isolation = Atomic(configuration.live.isIsolated)
        self.configuration = configuration
        self.shards = shards
        self.disk = disk
        // A gateway has no data directory that would show whether it has run before.
        let hasPredecessor = shards == nil || configuration.memory.members != nil
        openMisses = OpenMisses(
            countMax: configuration.openMissesMax,
            mayHaveLostMissesAt: hasPredecessor ? SystemClock.monotonic() : nil,
            locks: RuntimeLocks(count: OpenMisses.stripeCount)
        )
        keptDeletes = KeptDeletes(
            bytesMax: KeptDeletes.bytesMax(workers: workers.count, configuration.dataPlane.buffers),
            inherited: deletes,
            lock: RuntimeKeptDeletesLock()
        )
        self.workers = workers
        watchers = WatchHub(workers: workers)
        self.control = control
        self.replication = replication
        self.startedAt = SystemClock.monotonic()
        encryption = Mutex(EncryptionState(ring: configuration.keyRing))
        gateways.adopt(
            configuration.live.control.access.admitted(under: configuration.control.storedApplications).gatewayKeys
        )
        gateways.linksMax.store(configuration.live.gatewayLinksMax, ordering: .relaxed)
    }

    /// The cluster time, by which items expire.
    package var now: Now { clock.load().now(at: SystemClock.monotonic()) }

    /// Nil without a disk tier.
    package var diskIO: DiskIOStatistics? { disk?.statistics }

    /// How long the requests of all workers' clients have taken.
    var latencies: Latencies { workers.reduce(into: Latencies()) { $0.add($1.counters.loadLatencies()) } }

    /// The writes that have failed here, and at the gateways that report to this node.
    var refusedWriteCount: UInt64 {
        let own = latencies
        return own.errors(of: .localWrite) &+ own.errors(of: .forwardedWrite)
            &+ gateways.statistics.latencies.writes.errors
    }

    package var falseMissCount: UInt64 { workers.reduce(0) { $0 + $1.counters.loadBuffers().falseMisses.total } }

    /// The sum of a counter over all threads.
    func traffic(_ count: (TrafficCounters) -> UInt64) -> UInt64 {
        workers.reduce(count(backgroundTraffic)) { $0 &+ count($1.traffic) }
    }

    /// A gateway's report to a node, for the time since the last call. Always call it on the same thread.
    func takeGatewayReport() -> GatewayReport? {
        let present = (latencies: latencies, falseMisses: falseMissCount, refusals: refusedConnectionCount)
        let before = reported.withLock { exchange(&$0, with: present) }
        var report = GatewayReport(from: before.latencies, to: present.latencies)
        report.hasFalseMisses = present.falseMisses != before.falseMisses
        report.hasRefusedClients = present.refusals != before.refusals
        let (deletes, now) = (keptDeletes.statistics, SystemClock.monotonic())
        report.hasUnsavedDeletes = deletes.isDiskBehind(at: now)
        if let droppedAt = deletes.droppedAt {
            let age = now.milliseconds(since: droppedAt)
            if age < KeptDeletes.adviceMilliseconds { report.droppedDeleteAgeMilliseconds = UInt32(age) }
        }
        return report == GatewayReport() ? nil : report
    }

    /// Whether every loop has run lately. The control and replication loops have timers; a worker that has
    /// nothing to do sleeps, so it is woken and asked again.
    package func isLively() async -> Bool {
        let began = SystemClock.monotonic()
        for worker in workers { worker.waker.wake() }
        while SystemClock.monotonic().milliseconds(since: began) < 2000 {
            let control = Instant(nanoseconds: controlTurnedAt.load(ordering: .relaxed))
            let replicas = shards == nil ? control : Instant(nanoseconds: replication.turnedAt.load(ordering: .relaxed))
            let isControlAlive = began.milliseconds(since: min(control, replicas)) < 2000
            let areWorkersAlive = workers.allSatisfy {
                $0.turnedAt.load(ordering: .relaxed) >= began.nanoseconds
            }
            if isControlAlive, areWorkersAlive { return true }
            try? await Task.sleep(nanoseconds: 5_000_000)
        }
        return false
    }

    // MARK: - Clients

    /// The certificates presented to new TLS clients.
    package var certificates: TLSContext? { access.withLock { $0.certificates } }

    /// The users of the users file and of the cluster's list.
    package var users: Users? { access.withLock { $0.users } }

    /// Applies reloaded settings.
    func adopt(_ settings: LiveSettings) {
        connectionsMax.store(settings.connectionsMax, ordering: .relaxed)
        idleTimeoutSeconds.store(settings.idleTimeoutSeconds, ordering: .relaxed)
        isolation.store(settings.isIsolated, ordering: .relaxed)
        if let certificates = settings.certificates { adopt(certificates) }
        admissions.update({ $0.local = settings.control.access }, enforce: enforce)
    }

    /// Admits these from now on, and disconnects all others.
    func enforce(_ users: Users?, _ keys: [GatewayKey], _ list: ApplicationList) {
        if let users { adopt(users) }
        gateways.adopt(keys)
        for worker in workers { worker.post(.access(list, hadLease: hasLease)) }
    }

    /// Reloads the settings on another thread, because disks may be slow.
    ///
    /// - Parameter requester: the client's request that waits for it.
    func reload(for requester: UInt64?, by read: (@escaping @Sendable (LiveSettings?) -> Void) -> Void) {
        read { [self] settings in
            if let settings {
                // Apply them before the reload is reported as done.
                adopt(settings)
                control.post(.settings(settings))
            }
            if let requester {
                workers[Int(requester >> 48)].post(.refreshed(requester, isDone: settings?.certificates != nil))
            }
        }
    }

    /// Uses these certificates for new connections. Open ones are not affected.
    private func adopt(_ certificates: TLSContext) {
        access.withLock {
            if $0.certificates === certificates { return }
            $0.certificates = certificates
            $0.certificatesReadAt = SystemClock.monotonic()
        }
    }

    /// The time at which the certificates were read; nil without a TLS listener.
    var certificatesReadAt: Instant? { access.withLock { $0.certificates == nil ? nil : $0.certificatesReadAt } }

    /// Applies a new users file, and disconnects the clients that it no longer admits.
    private func adopt(_ users: Users) {
        access.withLock { $0.users = users }
        // A worker checks the result of a login against its own users, so it must have the new ones first.
        for worker in workers { worker.post(.users(users)) }
        logins.adopt(users)
    }

    func noteRefusedLogin(from address: IPAddress?) {
        access.withLock {
            $0.refusedLogins = RefusedLogins(count: ($0.refusedLogins?.count ?? 0) + 1, address: address)
        }
    }

    func takeRefusedLogins() -> RefusedLogins? {
        access.withLock { access in
            defer { access.refusedLogins = nil }
            return access.refusedLogins
        }
    }

    // MARK: - Keys

    /// The key that this node encrypts with; nil if the cluster has none.
    package var activeKey: ClusterKey? { encryption.withLock { $0.ring?.activeKey } }

    /// The keys of this node's keyring; empty if the cluster has none.
    package var keyIDs: [ClusterKeyID] { encryption.withLock { $0.ring?.ids ?? [] } }

    /// One side of a new encrypted connection; nil where the node has no key.
    func encryptor(_ role: LinkEncryptor.Role) -> LinkEncryptor? {
        guard let ring = encryption.withLock({ $0.ring }) else { return nil }
        var random = SystemRandomNumberGenerator()
        // Each number costs a system call.
        let secret = (0..<4).flatMap { _ in withUnsafeBytes(of: random.next() as UInt64) { Array($0) } }
        return LinkEncryptor(
            role,
            ring: ring,
            clusterName: configuration.clusterName,
            secret: secret,
            gatewayKeys: role == .called ? gateways.secrets : []
        )
    }

    /// Uses these keys for new connections, and switches open ones to them.
    func adopt(_ ring: KeyRing) {
        encryption.withLock { $0.ring = ring }
        for worker in workers { worker.post(.keys(ring)) }
        if shards != nil { replication.post(.keys(ring)) }
    }

    /// Counts a refused connection. Each pair of address and cause is logged once, for datagrams too.
    func refused(_ cause: EncryptionRefusal, at endpoint: Endpoint, isDatagram: Bool = false) {
        encryption.withLock { state in
            if !isDatagram { state.metrics.connectionsRefused[cause, default: 0] += 1 }
            // These also occur between members, after a restart or when packets are reordered.
            if cause == .replayed || cause == .outdated { return }
            let refusal = Refusal(cause: cause, address: endpoint.address)
            if state.said.count < Self.refusalsSaidMax, state.said.insert(refusal).inserted {
                state.unsaid.append(refusal)
            }
        }
    }

    /// Removes and returns the refusals that have yet to be logged.
    func takeUnsaid() -> [Refusal] {
        encryption.withLock { state in
            defer { state.unsaid = [] }
            return state.unsaid
        }
    }

    func note(_ statistics: EncryptionStatistics, sessions: Int) {
        encryption.withLock {
            $0.metrics.gossip = statistics
            $0.metrics.sessions = sessions
        }
    }

    /// Counts of encryption; nil where the node has no key.
    package var encryptionMetrics: EncryptionMetrics? { encryption.withLock { $0.ring == nil ? nil : $0.metrics } }
}

/// Counters of encrypted packets and connections.
package struct EncryptionMetrics: Sendable {
    package var gossip = EncryptionStatistics()
    /// Gossip sessions: one for each start of another node with which this one exchanges packets.
    package var sessions = 0
    /// Connections between nodes that were refused, by cause.
    package var connectionsRefused: [EncryptionRefusal: UInt64] = [:]
}

/// How other threads reach a worker.
final class WorkerPort: Sendable {
    enum Message: Sendable {
        /// A client's connection.
        case client(ArrivingClient)
        /// The result of a login; nil if it was refused.
        case login(UInt64, Credential?, isWrong: Bool)
        /// The result of a client's request to reload the certificates.
        case refreshed(UInt64, isDone: Bool)
        case users(Users)
        /// A connection of the data lane that a member's worker opened; the bytes arrived after its first frame.
        case link(Int32, PeerNumber, Hello, [UInt8], EncryptedConnection.Handed?)
        /// Connections switch to these keys.
        case keys(KeyRing)
        /// See `PathFinder.relays`.
        case relays([NodeID: NodeID])
        case gateway(ArrivingGateway)
        /// For the gateway on that link.
        case news(GatewayNews, link: UInt32)
        /// The list or the gateways' keys have changed.
        case access(ApplicationList, hadLease: Bool)
        /// The `users` of a gateway have this level; see `UserFeed`.
        case accessLevel(UInt64)
        /// Called once the earlier messages are taken, and the gateways that the worker serves enforce the list.
        case call(@Sendable () -> Void)
        case topology(Topology)
        /// The store has yielded the near cache's memory.
        case openNearCache
        case complete([Turn.Completion])
        case resetCounters(tenant: UInt32)
        /// An operator's flush by prefix; see `DataPlane.flush`.
        case flush(FlushFilter, finish: @Sendable (PrefixFlushResult) -> Void)
        /// An operator's listing; see `DataPlane.list`.
        case list(tenant: UInt32, KeyPage.Cursor, finish: @Sendable (KeyPage?) -> Void)
        /// Close a connection of that tenant; see `ConnectionShares`.
        case displace(tenant: UInt32)
        /// No new clients; open connections close when they are idle.
        case drainClients
        /// Post `confirmed` once no reply from before this message is still to be sent.
        case confirm
        /// The node has another generation from now on.
        case begin(generation: UInt64)
        /// Read no more requests, and say so when none is in flight. See `ControlEffect.pauseClients`.
        case pauseClients(number: Int, isLast: Bool)
        case resumeClients
        /// Stop, and leave the client connections in `kept`.
        case restart
        case stop
    }

    let mailbox = Mailbox<Message>(messagesMax: 1 << 20)
    let waker: Waker
    /// The worker's counters, as of its last turn.
    let counters = CounterSlot()
    let traffic = TrafficCounters()
    let turnedAt = Atomic<UInt64>(0)
    /// The last turn that may have executed a request.
    let workedAt = Atomic<UInt64>(0)
    /// The last turn in which a node responded to a request.
    let respondedAt = Atomic<UInt64>(0)
    /// Client connections that the worker has, or is about to get.
    let connections = Atomic<Int>(0)
    let open = OpenConnections()
    /// The raw value of `WatchQueues.topics`. A message could arrive after a request that a new watcher must see.
    let watchedTopics = Atomic<UInt8>(0)
    let kept = Promise<KeptClients>()

    init(waker: Waker) {
        self.waker = waker
    }

    func post(_ message: Message) {
        let posting = mailbox.post(message)
        precondition(posting != .full, "a worker's mailbox is full: it has not turned for very long")
        if posting.needsWake { waker.wake() }
    }
}

/// One worker's counters behind a lock of their own.
final class CounterSlot: Sendable {
    private let value = Mutex(CommandCounters())
    private let tenants = Mutex<[UInt32: CommandCounters]>([:])
    private let latencies = Mutex(Latencies())
    private let samples = Mutex<[RequestSamples]>([])
    private let buffers = Mutex(BufferStatistics())
    /// How many seconds of samples are queued at most. The oldest are dropped.
    private static let samplesMax = 16

    func store(_ counters: CommandCounters) {
        value.withLock { $0 = counters }
    }

    /// The counters of all clients. The tenants' part may be a second old.
    func load() -> CommandCounters {
        var sum = value.withLock { $0 }
        tenants.withLock { for counters in $0.values { sum.add(counters) } }
        return sum
    }

    func store(_ statistics: BufferStatistics) {
        buffers.withLock { $0 = statistics }
    }

    func loadBuffers() -> BufferStatistics { buffers.withLock { $0 } }

    /// How long requests took.
    func store(_ metrics: Latencies) {
        latencies.withLock { $0 = metrics }
    }

    /// The result is at most a second old.
    func loadLatencies() -> Latencies { latencies.withLock { $0 } }

    func store(_ batch: RequestSamples) {
        samples.withLock { samples in
            if samples.count == Self.samplesMax { samples.removeFirst() }
            samples.append(batch)
        }
    }

    func takeSamples() -> [RequestSamples] { samples.withLock { exchange(&$0, with: []) } }

    /// Stores the command counters by tenant number.
    func store(tenants counters: [UInt32: CommandCounters]) {
        tenants.withLock { $0 = counters }
    }

    func load(tenant: UInt32) -> CommandCounters {
        tenants.withLock { $0[tenant] ?? CommandCounters() }
    }
}
