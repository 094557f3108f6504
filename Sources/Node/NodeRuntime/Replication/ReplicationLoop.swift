import CacheNode
import ClusterCore
import Membership
import PeerProtocol
import Reactor
import Synchronization

/// The replication thread: runs the replication plane, with its own connection to every member.
final class ReplicationLoop: LinkOwner {
    let loop: EventLoop
    let shared: SharedState
    private(set) var hello: Hello
    private var plane: ReplicationPlane
    private var turn: Turn
    private lazy var links = LinkTable(owner: self, traffic: shared.backgroundTraffic)
    private var messages: [ReplicationPort.Message] = []
    private var pages: HugePages?
    private let resyncs: ResyncBatch?
    /// Nil without a disk tier.
    private let disk: DiskReader?
    private let hostClock: HostClock?
    /// See `NearCacheConfiguration.awaitsMemory`.
    private var owesNearMemory: Bool

    init(loop: EventLoop, shared: SharedState, plane: consuming ReplicationPlane, pages: HugePages?) {
        self.pages = pages
        self.loop = loop
        self.shared = shared
        self.plane = plane
        let context = Context(now: loop.now, leaseUntil: Instant(nanoseconds: 0))
        turn = Turn(context)
        let configuration = shared.configuration
        resyncs = shared.shards.flatMap { ResyncBatch(shards: $0, workers: configuration.workers, context) }
        disk = shared.disk.map { DiskReader($0, on: loop, configuration) }
        (hostClock, owesNearMemory) = (configuration.hostClock, configuration.dataPlane.near.awaitsMemory)
        hello = Hello(
            clusterName: configuration.clusterName,
            node: configuration.own.id,
            generation: configuration.own.generation,
            lane: .data,
            worker: Hello.replicationWorker
        )
    }

    /// Runs until told to stop.
    func run() {
        disk?.reportStart()
        loop.run { _ in self.advance() }
        links.flush()
        links.closeAll()
    }

    /// Reads the clocks and the lease. A command or a batch of frames may take long, so each gets a new reading.
    private func refreshContext() {
        let leaseUntil = Instant(nanoseconds: shared.leaseUntil.load(ordering: .acquiring))
        let (setting, reading) = (shared.clock.load(), loop.readClock())
        var clock = WorkerClock(setting)
        clock.check(reading, setting)
        if let hostClock { clock.check(host: hostClock.read()) }
        turn.context = clock.context(at: reading.instant, leaseUntil: leaseUntil)
    }

    private func advance() -> Instant {
        runResyncs()
        let port = shared.replication
        port.mailbox.drain(into: &messages)
        // Writes wait while their slice is handed off, so its frames must not wait for the rest of this iteration.
        deliver()
        links.flush()
        for message in messages {
            take(message)
            links.flush()
        }
        messages.removeAll(keepingCapacity: true)
        links.connect(loop.now.instant)
        noteWorkers()
        disk?.finishReads(now: loop.now.instant) { id, bytes in
            refreshContext()
            plane.finishDiskRead(id, bytes, &turn)
            deliver()
        }
        refreshContext()
        plane.advance(latencies: { [shared] in shared.latencies }, &turn)
        deliver()
        links.flush()
        disk?.startReads { plane.takeDiskRead() }
        if owesNearMemory { yieldNearMemory() }
        pages?.advance(to: loop.now.instant)
        port.windowBytes.store(plane.resyncWindowBytes, ordering: .relaxed)
        port.backoffCount.store(plane.resyncBackoffCount, ordering: .relaxed)
        port.turnedAt.store(loop.now.instant.nanoseconds, ordering: .relaxed)
        port.isIdle.store(plane.isIdle, ordering: .sequentiallyConsistent)
        // A worker may have run just before it could see the flag.
        noteWorkers()
        return min(plane.nextDeadline, links.nextDeadline)
    }

    /// A node that is alone keeps all of its memory for the store.
    private func yieldNearMemory() {
        guard shared.localReads.hasPeers, shared.shards?.yieldMemory() == true else { return }
        owesNearMemory = false
        shared.localReads.noteMemory()
        for worker in shared.workers { worker.post(.openNearCache) }
    }

    private func noteWorkers() {
        for worker in shared.workers {
            plane.noteWorkers(activeAt: Instant(nanoseconds: worker.workedAt.load(ordering: .relaxed)))
        }
    }

    private func take(_ message: ReplicationPort.Message) {
        switch message {
        case .command(let command):
            refreshContext()
            plane.carryOut(command, &turn)
            deliver()
            if case .begin(let nodeGeneration) = command {
                hello.generation = nodeGeneration.generation
                links.callAgain()
            }
        case .link(let descriptor, let peer, let caller, let bytes, let encryption):
            // Deliver first, so that frames for a connection that this one replaces are dropped with it.
            deliver()
            links.accept(descriptor, peer: peer, hello: caller, bytes: bytes, encryption: encryption)
        case .keys(let ring): links.adopt(ring)
        case .relays(let relays): links.adopt(relays: relays)
        case .topology(let topology): links.adopt(topology)
        case .stop: loop.stop()
        }
    }

    private func runResyncs() {
        guard let resyncs, !resyncs.isEmpty else { return }
        // The replies to earlier frames go first.
        deliver()
        refreshContext()
        let malformed = resyncs.run(like: turn) { deliver(&$0) }
        links.close(malformed)
        links.reportBacklogs()
    }

    private func deliver() { deliver(&turn) }

    private func deliver(_ turn: inout Turn) {
        guard !turn.isEmpty else { return }
        links.send(turn)
        if !turn.signals.isEmpty { shared.control.post(.signals(turn.signals)) }
        post(turn.completions, from: .max, to: shared)
        turn.removeAll()
    }

    // MARK: - Links

    func expect(_ frames: UnsafeRawBufferPointer) -> Int {
        refreshContext()
        return frames.count
    }

    func receive(
        _ kind: Frame.Kind,
        _ body: UnsafeRawBufferPointer,
        from peer: PeerNumber,
        link: UInt32
    ) throws(MalformedBytes) {
        if let resyncs {
            let isBatched = try resyncs.add(kind, body, from: peer, link: link)
            if !isBatched || resyncs.isFull { runResyncs() }
            if isBatched { return }
        }
        guard try shared.shards?.receive(kind, body, from: peer, link: link, isBackground: true, &turn) == true else {
            throw MalformedBytes()
        }
        guard turn.hasManyBytes else { return }
        links.sendEarly(&turn)
        links.reportBacklogs()
    }

    func linkChanged(to peer: PeerNumber, isUp: Bool) {
        shared.control.post(.connection(peer: peer, worker: Hello.replicationWorker, isUp: isUp))
    }

    /// A member's replication thread says nothing about its workers, which apply the writes.
    func noteProgress(of peer: PeerNumber) {}

    func backlogChanged(by bytes: Int, for peer: PeerNumber) { turn.backlog.add(bytes, for: peer) }

    func linkInterrupted(from peer: PeerNumber) { shared.control.post(.interruption(from: peer)) }
}
