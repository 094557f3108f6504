import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable
import Testing

@testable import CacheNode

/// The result of a request, with a copy of its bytes.
enum Result: Equatable {
    case done(ReplyStatus, [UInt8])
    case pending
    case awaitsItem
    case elsewhere(PeerNumber)
    case later
}

/// Keys of one slice, found by brute force.
enum Keys {
    /// The slice that most tests are about.
    static let slice = Slice.index(of: KeyHash.hash(Array("key0".utf8)))

    /// Keys in `slice`.
    static let all: [[UInt8]] = {
        var found: [[UInt8]] = []
        var number = 0
        while found.count < 12 {
            let key = Array("key\(number)".utf8)
            if Slice.index(of: KeyHash.hash(key)) == slice { found.append(key) }
            number += 1
        }
        return found
    }()
}

extension ReplicationConfiguration {
    /// Replicas serve no reads, so no write waits for the permit of one that the log has removed.
    static var primaryReads: ReplicationConfiguration {
        var configuration = ReplicationConfiguration()
        configuration.reads = .primary
        return configuration
    }
}

/// One shard of a node, which exchanges encoded frames with other nodes.
final class TestNode {
    let number: PeerNumber
    var nodeGeneration: NodeGeneration
    let shards: ShardTable
    let disk: TestDisk?
    var diskWork: DiskWork?
    var unreachable: PeerNumber?
    var isStopping = false
    /// `TestCluster` sets its time before each call.
    var turn = Turn(Context(now: TestCluster.start, leaseUntil: .distantFuture))
    var completions: [Turn.Completion] = []
    var signals: [ReplicationSignal] = []

    init(_ number: UInt32, configuration: ReplicationConfiguration, memoryBytes: Int, disk: TestDisk? = nil) {
        (self.number, self.disk) = (PeerNumber(number), disk)
        nodeGeneration = NodeGeneration(node: NodeID(high: 0, low: UInt64(number)), generation: 1)
        shards = ShardTable(
            count: 1,
            store: StoreConfiguration(memoryBytes: memoryBytes, disk: disk),
            disk: disk?.log,
            configuration: configuration,
            locks: nil
        )
        diskWork = shards.makeDiskWork()
    }
}

/// A few shards, the frames between them, which the test delivers in any order, and a cluster log. All nodes except
/// `deaf` apply each log entry at once.
final class TestCluster {
    struct Message {
        var from: Int
        var to: Int
        var bytes: [UInt8]

        var kind: Frame.Kind? { Frame.Kind(rawValue: bytes[4]) }
        /// The entry in the frame, by kind and number.
        var entry: (kind: EntryFrame.Kind, sequence: UInt64)? {
            guard kind == .entry else { return nil }
            return bytes.withUnsafeBytes { raw in
                let body = UnsafeRawBufferPointer(rebasing: raw[Frame.headerBytes...])
                guard let entry = try? EntryFrame(body) else { return nil }
                return (entry.kind, entry.sequence)
            }
        }
    }

    var nodes: [TestNode] = []
    /// Frames in flight, in the order in which they were sent.
    var network: [Message] = []
    static let start = Now(instant: Instant(nanoseconds: 1 << 40), unixMilliseconds: 1_800_000_000_000)
    var now = TestCluster.start
    var leaseUntil = Instant.distantFuture
    /// A node that no longer receives log entries.
    var deaf: Int?
    private(set) var table = SliceTable()
    let slice = Keys.slice
    private var topologyVersion: UInt64 = 0
    private var requests: UInt64 = 0

    init(
        _ count: Int,
        configuration: ReplicationConfiguration = ReplicationConfiguration(),
        memoryBytes: Int = 16 * 1024 * 1024,
        hasDisks: Bool = false
    ) {
        nodes = (0..<count).map {
            TestNode(
                UInt32($0 + 1),
                configuration: configuration,
                memoryBytes: memoryBytes,
                disk: hasDisks ? TestDisk() : nil
            )
        }
        for node in nodes {
            node.shards.withShard(0) { $0.begin(node.nodeGeneration) }
            record(.begin(node.nodeGeneration))
        }
    }

    /// `count` nodes; the first is the slice's primary, and the others are in-sync replicas.
    static func inSync(
        _ count: Int,
        configuration: ReplicationConfiguration = ReplicationConfiguration(),
        hasDisks: Bool = false
    ) throws -> TestCluster {
        let cluster = TestCluster(count, configuration: configuration, hasDisks: hasDisks)
        cluster.start(Array(0..<count))
        try cluster.run()
        for index in 1..<count { try #require(cluster.isInSync(index), "node \(index)") }
        return cluster
    }

    // MARK: - The log

    /// All nodes apply an entry.
    func record(_ entry: TableEntry) {
        var changed: [Int] = []
        table.apply(entry, at: table.appliedIndex + 1, changed: &changed)
        for node in nodes { for other in nodes where other !== node { setPeer(node, other) } }
        let slices = Set(changed).union([slice]).sorted()
        for (index, node) in nodes.enumerated() where index != deaf {
            change(index) {
                $0.noteApplied(table.appliedIndex)
                for slice in slices {
                    $0.apply(table.view(of: slice, as: node.nodeGeneration), to: slice, &$1)
                }
            }
        }
    }

    /// Moves a node to another generation. It keeps its items.
    func begin(_ index: Int, generation: UInt64) {
        let node = nodes[index]
        node.nodeGeneration.generation = generation
        node.shards.withShard(0) { $0.begin(node.nodeGeneration) }
        record(.begin(node.nodeGeneration))
    }

    /// Starts empty slices on those nodes, with the first as primary.
    func start(_ owners: [Int], _ slices: [Int] = [Keys.slice]) {
        let nodeGenerations = owners.map { nodes[$0].nodeGeneration }
        record(.startEmpty(slices.map { SliceAssignment($0..<($0 + 1), to: nodeGenerations) }, knownIndex: .max))
    }

    /// Commits the nodes' proposals, and returns whether there were any.
    @discardableResult
    func recordProposals() -> Bool {
        var found = false
        for node in nodes {
            guard let proposal = node.shards.withShard(0, { $0.proposal(of: slice) }) else { continue }
            let replica = table.nodeGeneration(in: proposal.replica)
            let action: SliceChange.Action =
                switch proposal.kind {
                case .drop: .drop(replica)
                case .add: .add(replica)
                case .transfer: .transfer(to: replica)
                case .settle: .settle
                }
            let slices = [slice..<(slice + 1)]
            record(
                .change(
                    SliceChange(action, sender: node.nodeGeneration, knownIndex: proposal.knownIndex, slices: slices)
                )
            )
            found = true
        }
        return found
    }

    var context: Context { Context(now: now, leaseUntil: leaseUntil) }

    func pass(_ milliseconds: UInt64) {
        now.instant = now.instant.advanced(byMilliseconds: milliseconds)
        now.unixMilliseconds += milliseconds
    }

    /// Sets whether a node can reach another.
    func setPeer(_ node: TestNode, _ other: TestNode, isReachable: Bool? = nil) {
        if let isReachable { node.unreachable = isReachable ? nil : other.number }
        let slot = table.slot(of: other.nodeGeneration)
        let isThere = node.unreachable != other.number
        node.shards.withShard(0) {
            $0.setPeer(
                other.number,
                other.nodeGeneration,
                slot: slot,
                isReachable: isThere,
                isStopping: other.isStopping,
                readsReplicas: other.shards.reads == .nearest,
                now: now.instant
            )
        }
    }

    /// Marks a node as stopping, and notifies all nodes.
    func stop(_ index: Int) {
        nodes[index].isStopping = true
        change(index) { shard, _ in shard.stop() }
        for node in nodes where node !== nodes[index] { setPeer(node, nodes[index]) }
    }

    /// Changes a shard, and adds the frames that it sends to `network`.
    @discardableResult
    func change<Value>(_ index: Int, _ body: (inout ShardPlane, inout Turn) -> Value) -> Value {
        let node = nodes[index]
        node.turn.context = context
        let value = node.shards.withShard(0) { body(&$0, &node.turn) }
        collect(index)
        return value
    }

    func look<Value>(_ index: Int, _ body: (borrowing ShardPlane) -> Value) -> Value {
        nodes[index].shards.withShard(0) { body($0) }
    }

    private func collect(_ index: Int) {
        let node = nodes[index]
        node.shards.withShard(0) { shard in
            do { try shard.verify(isComplete: false) } catch { Issue.record("node \(index) breaks \(error)") }
        }
        for send in node.turn.sends {
            let target: UInt32 =
                switch send.target {
                case .peer(let peer): peer.value
                case .link(let link): link
                case .caller(let peer, _): peer.value
                }
            let bytes = Array(node.turn.bytes.bytes[send.start..<send.end])
            network.append(Message(from: index, to: Int(target) - 1, bytes: bytes))
        }
        node.completions += node.turn.completions
        node.signals += node.turn.signals
        node.turn.removeAll()
    }

    // MARK: - Delivery

    func deliver(_ message: Message) throws {
        let node = nodes[message.to]
        let peer = nodes[message.from].number
        try message.bytes.withUnsafeBytes { raw in
            let (kind, body, consumed) = try #require(try Frame.next(in: raw))
            #expect(consumed == raw.count)
            node.turn.context = context
            let isTaken = try node.shards.receive(kind, body, from: peer, link: peer.value, &node.turn)
            #expect(isTaken)
        }
        collect(message.to)
    }

    /// Delivers all frames, including those that are sent in response.
    func run() throws {
        var count = 0
        while !network.isEmpty {
            // New frames queue behind all that are already in flight.
            let list = network
            network = []
            for message in list { try deliver(message) }
            count += list.count
            try #require(count < 100_000, "the nodes talk for ever")
        }
    }

    /// Lets a replica ask for one part.
    func pull(_ index: Int) {
        var allowance = 1
        change(index) { $0.pullParts(allowance: &allowance, &$1) }
    }

    /// Delivers all frames, and lets the replicas pull until their resyncs are complete. Comparisons do not begin.
    func resync() throws {
        try run()
        for index in nodes.indices {
            for _ in 0..<100 where look(index, { $0.replica.resyncs.pulls.resyncCount > 0 }) {
                pull(index)
                try run()
            }
        }
    }

    /// Removes and returns the frames in flight to a node.
    func take(to index: Int) -> [Message] {
        let taken = network.filter { $0.to == index }
        network.removeAll { $0.to == index }
        return taken
    }

    // MARK: - Steps

    func topology(_ own: Int, desired: [Int]) -> Topology {
        topologyVersion += 1
        return Topology(
            version: topologyVersion,
            own: nodes[own].number,
            ringHash: 1,
            peers: nodes.map {
                Topology.Peer(
                    number: $0.number,
                    nodeGeneration: $0.nodeGeneration,
                    name: "n",
                    cluster: Endpoint(.v4(1), port: 1)
                )
            },
            primaries: Array(repeating: .none, count: Slice.count),
            epochs: Array(repeating: 0, count: Slice.count),
            ownerCount: desired.count,
            desired: (0..<Slice.count).flatMap { _ in desired.map { nodes[$0].number } }
        )
    }

    /// Sets the slice's desired placement, with the preferred primary first.
    func want(_ owners: [Int]) {
        for index in nodes.indices {
            let topology = topology(index, desired: owners)
            change(index) { shard, _ in shard.follow(topology) }
        }
    }

    /// Sets the slice's desired placement, and lets its primary act on it.
    func offer(_ owners: [Int]) {
        want(owners)
        advance(0)
    }

    /// Runs until no frames are in flight and no node has a proposal.
    func settle(_ owners: [Int]) throws {
        want(owners)
        for _ in 0..<20 {
            for index in nodes.indices { advance(index) }
            try resync()
            if !recordProposals(), network.isEmpty { return }
            try run()
        }
        Issue.record("the nodes change their minds for ever")
    }

    /// Runs a node's timers, and returns the replicas that it found late.
    @discardableResult
    func advance(_ index: Int) -> Set<PeerNumber> {
        change(index) {
            var late: Set<PeerNumber> = []
            $0.advance(late: &late, &$1)
            return late
        }
    }

    /// One step of a node's background work for its disk. With `isReading`, the reads that this asks for complete.
    func advanceDisk(_ index: Int, isReading: Bool = true) {
        let node = nodes[index]
        node.turn.context = context
        node.diskWork?.advance(node.shards, &node.turn)
        while let read = node.diskWork?.takeRead() {
            if isReading { node.disk?.finish(read) { node.diskWork?.finishRead($0, $1) } }
        }
        collect(index)
    }

    /// Advances twice, as the control thread does: replicas found late the first time count as late the second time.
    func advanceTwice(_ index: Int) {
        let late = advance(index)
        change(index) { shard, _ in for peer in late { shard.noteLate(peer, now: now.instant) } }
        advance(index)
    }

    /// Executes a request on a node, from a client or forwarded by another node.
    @discardableResult
    func request(
        _ index: Int,
        _ verb: RequestFrame.Verb,
        _ key: [UInt8],
        _ value: String = "",
        exptime: Int64 = 0,
        delta: UInt64 = 0,
        options: OperationParameters.Options = [],
        requestID: UInt64 = 0,
        ageMilliseconds: UInt32 = 0,
        from requester: Int? = nil
    ) -> Result {
        requests += 1
        let origin = Origin(worker: 0, link: 0, id: requests)
        if verb == .flush {
            return change(index) {
                let execution = $0.flush(slice, SliceFlush(exptime: exptime, tenant: nil, $1.now), origin: origin, &$1)
                switch execution {
                case .done: return .done(.done, [])
                case .awaitsReplicas: return .pending
                case .elsewhere, .awaitsSweep: return .elsewhere(.none)
                }
            }
        }
        var parameters = OperationParameters()
        parameters.options = options
        return key.withUnsafeBytes { key in
            Array(value.utf8).withUnsafeBytes { value in
                var frame = RequestFrame(
                    id: requests,
                    epoch: 0,
                    verb: verb,
                    exptime: exptime,
                    delta: delta,
                    parameters: parameters,
                    key: key,
                    value: value
                )
                frame.requestID = requestID
                frame.ageMilliseconds = ageMilliseconds
                if requester != nil {
                    frame.answerableTo = 1
                    frame.requestID = requests
                }
                return change(index) {
                    let execution = $0.execute(
                        frame,
                        hash: KeyHash.hash(key),
                        origin: origin,
                        from: requester.map { nodes[$0].number } ?? .none,
                        &$1
                    )
                    switch execution {
                    case .done(let outcome): return .done(outcome.head.status, outcome.value.array)
                    case .missed(let head): return .done(head.status, [])
                    case .awaitsReplicas: return .pending
                    case .elsewhere(let peer): return .elsewhere(peer)
                    case .awaitsItem: return .awaitsItem
                    case .later, .awaitsHolders: return .later
                    }
                }
            }
        }
    }

    // MARK: - Inspection

    /// The slice's items in a node's store, as key to value and version, without tombstones.
    func content(_ index: Int) -> [String: String] {
        look(index) { shard in
            var content: [String: String] = [:]
            func add(_ item: ItemView) {
                content[String(decoding: item.key, as: UTF8.self)] =
                    "\(String(decoding: item.value.array, as: UTF8.self))@\(item.version)"
            }
            var onDisk: [UInt64] = []
            var cursor: UInt64? = 0
            while let position = cursor {
                cursor = shard.store.scan(slice: slice, from: position, now: now) { item in
                    if item.isOnDisk { onDisk.append(item.hash) } else if !item.isTombstone { add(item) }
                    return true
                }
            }
            for hash in onDisk {
                _ = nodes[index].disk?.withRecord(shard.diskItem(hash: hash, now: now)) {
                    shard.store.item(in: $0, now: now).map(add)
                }
            }
            return content
        }
    }

    /// The meta flags of a key in a node's store; nil where it has none.
    func metaFlags(_ index: Int, _ key: [UInt8]) -> MetaFlags? {
        look(index) { shard in
            key.withUnsafeBytes { shard.store.peek(hash: KeyHash.hash($0), key: $0, now: now)?.metaFlags }
        }
    }

    /// Puts an item directly into a node's store, bypassing replication, as if it were left from earlier.
    func plant(_ index: Int, _ key: [UInt8], _ value: String, version: UInt64) {
        key.withUnsafeBytes { key in
            Array(value.utf8).withUnsafeBytes { value in
                let item = ItemView(
                    key: key,
                    value: value,
                    version: version,
                    unique: version,
                    hash: KeyHash.hash(key)
                )
                let isStored = change(index) { shard, _ in shard.store.put(item, now: now) }
                #expect(isStored)
            }
        }
    }

    /// Whether the log lists the node as an in-sync replica, and its content equals the primary's.
    func isInSync(_ index: Int) -> Bool {
        guard let slot = table.slot(of: nodes[index].nodeGeneration), table[slice].inSync.contains(slot) else {
            return false
        }
        return look(index) { $0.isEqual(slice) }
    }

    func serves(_ index: Int) -> Bool { look(index) { $0.serves(slice) } }

    /// The statuses of a node's deferred replies so far.
    func answers(_ index: Int) -> [ReplyStatus] { nodes[index].completions.map(\.reply.head.status) }
}
