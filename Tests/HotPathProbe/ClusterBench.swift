import CCounting
import CacheNode
import CacheStore
import ClusterCore
import Glibc
import PeerProtocol
import Reactor
import SliceTable

/// A node's overhead for a client's requests: allocations and reference counting.
struct Toll {
    var allocations: UInt = 0
    var references: UInt = 0

    mutating func count(_ body: () -> Void) {
        ccounting_start()
        body()
        let counts = ccounting_stop()
        allocations += counts.allocations
        references += counts.references
    }
}

/// A node whose frames the probe delivers.
private final class BenchNode {
    let number: PeerNumber
    let nodeGeneration: NodeGeneration
    let shards: ShardTable
    let plane: UnsafeMutablePointer<DataPlane>
    let turn: UnsafeMutablePointer<Turn>
    /// Frames in flight to this node, and their senders.
    var arriving = ByteBuffer(capacity: 1 << 16)
    var origins: [(peer: PeerNumber, end: Int)] = []
    var toll = Toll()
    private var completions: [Turn.Completion] = []

    init(_ number: UInt32, _ now: Now, _ topology: (PeerNumber) -> Topology) {
        self.number = PeerNumber(number)
        nodeGeneration = BenchNode.nodeGeneration(number)
        shards = ShardTable(
            count: 4,
            store: StoreConfiguration(memoryBytes: 64 << 20),
            configuration: ReplicationConfiguration(),
            locks: Locks(count: 4)
        )
        turn = .allocate(capacity: 1)
        turn.initialize(to: Turn(Context(now: now, leaseUntil: .distantFuture)))
        plane = .allocate(capacity: 1)
        plane.initialize(
            to: DataPlane(
                worker: 0,
                shards: shards,
                configuration: DataPlaneConfiguration(),
                topology: topology(self.number)
            )
        )
    }

    static func nodeGeneration(_ number: UInt32) -> NodeGeneration {
        NodeGeneration(node: NodeID(high: 0, low: UInt64(number)), generation: 1)
    }

    /// Processes all frames that have arrived.
    func receive() {
        var start = 0
        for (peer, end) in origins {
            let bytes = UnsafeRawBufferPointer(rebasing: arriving.bytes[start..<end])
            start = end
            toll.count { take(bytes, from: peer) }
        }
        origins.removeAll(keepingCapacity: true)
        arriving.removeAll()
        toll.count { complete() }
    }

    /// Makes the calls of the data plane that a worker makes for a read from a link.
    private func take(_ frame: UnsafeRawBufferPointer, from peer: PeerNumber) {
        plane.pointee.noteProgress(of: peer, now: turn.pointee.context.now.instant)
        plane.pointee.expect(frame)
        do throws(MalformedBytes) {
            guard let (kind, body, _) = try Frame.next(in: frame) else { throw MalformedBytes() }
            try plane.pointee.receive(kind, body, from: peer, link: peer.value, &turn.pointee)
        } catch {
            complain("a node sent what no node understands")
            exit(1)
        }
    }

    /// Passes the shards' completions to the data plane, as the worker does.
    private func complete() {
        while !turn.pointee.completions.isEmpty {
            turn.pointee.exchangeCompletions(with: &completions)
            for index in completions.indices { plane.pointee.complete(completions[index], &turn.pointee) }
            completions.removeAll(keepingCapacity: true)
        }
    }
}

/// Three nodes: the first is the client's coordinator, the second the primary, and the third the replica.
final class ClusterBench {
    private let nodes: [BenchNode]
    private let session = ClientSession(token: 0, itemBytesMax: 1 << 20)

    init() {
        let now = Now(instant: Instant(nanoseconds: 1 << 40), unixMilliseconds: 1_800_000_000_000)
        let primary = PeerNumber(2)
        nodes = (1...3).map { number in
            BenchNode(number, now) { own in
                Topology(
                    version: 1,
                    own: own,
                    ringHash: 1,
                    peers: (1...3).map {
                        Topology.Peer(
                            number: PeerNumber($0),
                            nodeGeneration: BenchNode.nodeGeneration($0),
                            name: "n",
                            cluster: Endpoint(.v4($0), port: 1)
                        )
                    },
                    primaries: Array(repeating: primary, count: Slice.count),
                    epochs: Array(repeating: 1, count: Slice.count),
                    ownerCount: 2,
                    desired: (0..<Slice.count).flatMap { _ in [primary, PeerNumber(3)] }
                )
            }
        }
        var table = SliceTable()
        var changed: [Int] = []
        for (index, node) in nodes.enumerated() {
            table.apply(.begin(node.nodeGeneration), at: UInt64(index) + 1, changed: &changed)
        }
        let assignment = SliceAssignment(0..<Slice.count, to: [nodes[1].nodeGeneration, nodes[2].nodeGeneration])
        table.apply(.startEmpty([assignment], knownIndex: .max), at: 4, changed: &changed)
        for node in nodes {
            node.shards.withEach { shard in
                shard.begin(node.nodeGeneration)
                for other in nodes where other !== node {
                    let slot = table.slot(of: other.nodeGeneration)
                    shard.setPeer(other.number, other.nodeGeneration, slot: slot, isReachable: true, now: now.instant)
                }
                for slice in shard.slices {
                    shard.apply(table.view(of: slice, as: node.nodeGeneration), to: slice, &node.turn.pointee)
                }
            }
            for other in nodes where other !== node {
                node.plane.pointee.connected(to: other.number, &node.turn.pointee)
            }
        }
        run()
    }

    /// Delivers frames until none are left.
    private func run() {
        var isMoving = true
        while isMoving {
            isMoving = false
            for node in nodes {
                for send in node.turn.pointee.sends {
                    let target =
                        switch send.target {
                        case .peer(let peer): peer.value
                        case .link(let link): link
                        case .caller(let peer, _): peer.value
                        }
                    let receiver = nodes[Int(target) - 1]
                    let bytes = node.turn.pointee.bytes.bytes[send.start..<send.end]
                    receiver.arriving.append(UnsafeRawBufferPointer(rebasing: bytes))
                    receiver.origins.append((node.number, receiver.arriving.count))
                    isMoving = true
                }
                node.turn.pointee.removeAll()
            }
            for node in nodes where !node.origins.isEmpty { node.receive() }
        }
    }

    /// Sends requests to the first node, and returns the size of the replies in bytes.
    func ask(_ bytes: UnsafeRawBufferPointer) -> Int {
        let first = nodes[0]
        first.toll.count { _ = first.plane.pointee.receive(bytes, session: session, &first.turn.pointee) }
        run()
        while let touched = first.plane.pointee.takeNextTouched() { _ = touched }
        let answered = session.output.unsentBytes
        session.output.consume(answered)
        first.plane.pointee.reclaim(session)
        return answered
    }

    /// Each node's overhead since the last call.
    func takeTolls() -> [Toll] {
        defer { for node in nodes { node.toll = Toll() } }
        return nodes.map(\.toll)
    }
}
