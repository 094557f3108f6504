import CacheStore
import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

/// One worker of a node with all its shards. Clients exchange raw bytes with it.
final class TestWorker {
    static let own = PeerNumber(1)

    let shards: ShardTable
    let disk: TestDisk?
    var plane: DataPlane
    var turn = Turn(
        Context(
            now: Now(instant: Instant(nanoseconds: 1 << 40), unixMilliseconds: 1_800_000_000_000),
            leaseUntil: .distantFuture
        )
    )
    var now: Now { turn.context.now }
    private var version: UInt64 = 1
    private var primaries: [PeerNumber]

    /// A node that serves every slice except those in `others`.
    init(
        others: [Int: PeerNumber] = [:],
        configuration: DataPlaneConfiguration = DataPlaneConfiguration(),
        hasStore: Bool = true,
        reads: ReadPlace = .primary,
        firstUse: UInt32 = 1,
        locks: (any ShardLocks)? = nil,
        openMisses: OpenMisses? = nil,
        keptDeletes: KeptDeletes? = nil,
        disk: TestDisk? = nil
    ) {
        self.disk = disk
        var replication = ReplicationConfiguration()
        if disk != nil { replication.rules = configuration.rules }
        replication.reads = reads
        let shards = ShardTable(
            count: 2,
            store: StoreConfiguration(memoryBytes: 32 * 1024 * 1024, disk: disk),
            disk: disk?.log,
            configuration: replication,
            locks: locks
        )
        primaries = (0..<Slice.count).map { others[$0] ?? Self.own }
        self.shards = shards
        plane = DataPlane(
            worker: 0,
            shards: hasStore ? shards : nil,
            openMisses: openMisses,
            keptDeletes: keptDeletes,
            configuration: configuration,
            topology: Self.topology(1, primaries),
            firstUse: firstUse
        )
        serve((0..<Slice.count).filter { primaries[$0] == Self.own })
    }

    /// A worker without a store that is connected to node 2, which serves every slice.
    static func gateway(
        configuration: DataPlaneConfiguration = DataPlaneConfiguration(),
        keptDeletes: KeptDeletes? = nil
    ) -> TestWorker {
        let worker = TestWorker(
            others: Dictionary(uniqueKeysWithValues: (0..<Slice.count).map { ($0, PeerNumber(2)) }),
            configuration: configuration,
            hasStore: false,
            keptDeletes: keptDeletes
        )
        worker.connect(2)
        return worker
    }

    /// Delivers the requests to a worker that acts as node 2, and its responses back.
    func exchange(with node: TestWorker) throws {
        for body in try node.serveRequests(of: &turn) {
            try body.withUnsafeBytes { plane.receive(try ResponseFrame($0), from: PeerNumber(2), &turn) }
        }
    }

    static func nodeGeneration(_ peer: PeerNumber) -> NodeGeneration {
        NodeGeneration(node: NodeID(high: 0, low: UInt64(peer.value)), generation: 1)
    }

    static func topology(
        _ version: UInt64,
        _ primaries: [PeerNumber],
        without gone: UInt32? = nil,
        needsPrimaryResponses: Bool = false,
        epoch: UInt32 = 1,
        lacksQuorum: Bool = false,
        seesQuorum: Bool = true,
        cacheAside: CacheAsideSettings = CacheAsideSettings(),
        sessions: SessionPrefixes = .empty,
        clusterVersion: ClusterVersion = .oldest
    ) -> Topology {
        Topology(
            version: version,
            own: own,
            ringHash: 77,
            peers: (1...4 as ClosedRange<UInt32>).filter { $0 != gone }.map {
                Topology.Peer(
                    number: PeerNumber($0),
                    nodeGeneration: nodeGeneration(PeerNumber($0)),
                    name: "n\($0)",
                    cluster: Endpoint(.v4($0), port: 1)
                )
            },
            primaries: primaries,
            epochs: Array(repeating: epoch, count: Slice.count),
            ownerCount: 1,
            desired: Array(repeating: own, count: Slice.count),
            clusterVersion: clusterVersion,
            needsPrimaryResponses: needsPrimaryResponses,
            lacksQuorum: lacksQuorum,
            seesQuorum: seesQuorum,
            cacheAside: cacheAside,
            sessions: sessions
        )
    }

    func pass(_ milliseconds: UInt64) {
        turn.context.now.instant = now.instant.advanced(byMilliseconds: milliseconds)
        turn.context.now.unixMilliseconds += milliseconds
        plane.advance(&turn)
    }

    /// Makes this node the primary of the slice, which starts empty.
    func serve(_ slice: Int) { serve([slice]) }

    private func serve(_ slices: [Int]) {
        shards.serveAlone(slices: slices, &turn)
    }

    /// Publishes a topology with this primary for the slice, and without the member `gone`.
    func publish(_ slice: Int, _ primary: PeerNumber, without gone: UInt32? = nil) {
        primaries[slice] = primary
        version += 1
        plane.adopt(Self.topology(version, primaries, without: gone), &turn)
    }

    func publish(lacksQuorum: Bool, seesQuorum: Bool = true) {
        version += 1
        plane.adopt(
            Self.topology(
                version,
                primaries,
                lacksQuorum: lacksQuorum,
                seesQuorum: seesQuorum
            ),
            &turn
        )
    }

    /// The worker and its shards get the settings. With `primary`, that node serves every slice from now on.
    func adopt(
        _ settings: CacheAsideSettings,
        sessions: SessionPrefixes = .empty,
        epoch: UInt32 = 1,
        primary: PeerNumber? = nil,
        clusterVersion: ClusterVersion = .oldest
    ) {
        if let primary { primaries = primaries.map { _ in primary } }
        version += 1
        let topology = Self.topology(
            version,
            primaries,
            epoch: epoch,
            cacheAside: settings,
            sessions: sessions,
            clusterVersion: clusterVersion
        )
        shards.withEach { $0.adoptCacheAside(of: topology, turn.context) }
        plane.adopt(topology, &turn)
    }

    func connect(_ peer: UInt32) {
        plane.connected(to: PeerNumber(peer), &turn)
    }

    func disconnect(_ peer: UInt32) {
        plane.disconnected(from: PeerNumber(peer), &turn)
    }

    /// Node 2 forwards a request on link 8.
    func receive(_ frame: RequestFrame) {
        var buffer = ByteBuffer()
        frame.append(to: &buffer)
        buffer.array().withUnsafeBytes { bytes in
            do throws(MalformedBytes) {
                let body = UnsafeRawBufferPointer(rebasing: bytes[Frame.headerBytes...])
                try plane.receive(request: body, from: PeerNumber(2), link: 8, &turn)
            } catch {
                Issue.record("a request that cannot be decoded")
            }
        }
    }

    /// Serves the requests in another node's `Turn`, and returns the bodies of the responses.
    func serveRequests(of other: inout Turn) throws -> [[UInt8]] {
        let requests = Self.takeBodies(&other)
        for body in requests {
            try body.withUnsafeBytes { try plane.receive(request: $0, from: PeerNumber(2), link: 8, &turn) }
        }
        return Self.takeBodies(&turn)
    }

    private static func takeBodies(_ turn: inout Turn) -> [[UInt8]] {
        let bytes = turn.bytes.array()
        let bodies = turn.sends.map { Array(bytes[($0.start + Frame.headerBytes)..<$0.end]) }
        turn.removeAll()
        return bodies
    }

    /// A request that was sent to another node.
    struct Forwarded: Equatable {
        var peer: PeerNumber
        var id: UInt64
        var verb: RequestFrame.Verb
        var key: String
        var requestID: UInt64 = 0
        var ageMilliseconds: UInt32 = 0
        var allowanceBytes: UInt64 = 0
        var abandonableAt: UInt64 = 0
    }

    /// Takes the requests that were sent to other nodes, in that epoch.
    func takeForwarded(epoch: UInt32 = 1) throws -> [Forwarded] {
        var found: [Forwarded] = []
        for send in turn.sends {
            guard case .peer(let peer) = send.target else { continue }
            let raw = UnsafeRawBufferPointer(rebasing: turn.bytes.bytes[send.start..<send.end])
            let (kind, body, _) = try #require(try Frame.next(in: raw))
            #expect(kind == .request)
            let frame = try RequestFrame(body)
            #expect(frame.epoch == epoch)
            found.append(
                Forwarded(
                    peer: peer,
                    id: frame.id,
                    verb: frame.verb,
                    key: String(decoding: frame.key, as: UTF8.self),
                    requestID: frame.requestID,
                    ageMilliseconds: frame.ageMilliseconds,
                    allowanceBytes: frame.allowanceBytes,
                    abandonableAt: frame.abandonableAt & ~RequestFrame.asksTimeBit
                )
            )
        }
        turn.removeAll()
        return found
    }

    /// Delivers another node's response.
    func respond(
        _ request: Forwarded,
        _ status: ReplyStatus,
        _ value: [UInt8] = [],
        number: UInt64 = 0,
        unique: UInt64 = 0,
        facts: ItemFacts? = nil,
        from peer: PeerNumber? = nil
    ) {
        value.withUnsafeBytes {
            plane.receive(
                ResponseFrame(
                    id: request.id,
                    ReplyHead(status, number: number, unique: unique, facts: facts),
                    value: $0
                ),
                from: peer ?? request.peer,
                &turn
            )
        }
    }

    /// Responds that the node is not the primary, and names the node that is.
    func respondNotPrimary(_ request: Forwarded, named peer: PeerNumber?) {
        var name = ByteBuffer()
        if let peer { name.append(Self.nodeGeneration(peer)) }
        respond(request, .notPrimary, name.array(), number: 1)
    }

    func respondLater(_ request: Forwarded) {
        plane.receive(ResponseFrame(id: request.id, reply: .later), from: request.peer, &turn)
    }
}

/// A client of a worker.
final class TestClient {
    let worker: TestWorker
    let session: ClientSession
    private var input: [UInt8] = []

    init(_ worker: TestWorker) {
        self.worker = worker
        session = ClientSession(token: 0, itemBytesMax: worker.plane.configuration.itemBytesMax)
    }

    /// Moves a client to another worker, as a restart would: only its state and its bytes are carried over.
    init?(_ worker: TestWorker, continuing client: TestClient) {
        var buffer = ByteBuffer()
        guard client.session.exportState()?.append(to: &buffer) != nil else { return nil }
        let state = try? ByteReader.read(buffer.array()) { reader throws(MalformedBytes) in
            try SessionState(&reader, itemBytesMax: worker.plane.configuration.itemBytesMax)
        }
        guard var state else { return nil }
        if client.input.isEmpty { state.noteInputEmpty() }
        self.worker = worker
        session = worker.plane.restoreSession(state, token: 0)
        input = client.input
        session.output.buffer.append(client.session.output.array())
    }

    /// How many bytes the session has not taken.
    var untaken: Int { input.count }

    /// Sends bytes; what the session does not take is kept for the next time.
    func send(_ bytes: some Sequence<UInt8>) {
        input += bytes
        pump()
    }

    func send(_ text: String) { send(Array(text.utf8)) }

    /// Offers the unconsumed input again, as the shell does for sessions that were touched.
    func pump() {
        for _ in 0..<1000 {
            let before = session.output.unsentBytes
            let consumed = input.withUnsafeBytes {
                worker.plane.receive($0, session: session, &worker.turn)
            }
            input.removeFirst(consumed)
            let isResumed = worker.plane.takeTouched().contains { $0 === session && $0.wantsResume }
            // A long multi-get is answered in parts, and its input is consumed only after the last part.
            let hasMoved = consumed > 0 || session.output.unsentBytes > before
            guard isResumed || (session.wantsResume && hasMoved), !input.isEmpty else { return }
        }
        Issue.record("a session that never ends")
    }

    /// Takes the session's output.
    func take() -> String {
        let text = String(decoding: session.output.array(), as: UTF8.self)
        session.output.removeAll()
        worker.plane.reclaim(session, sentBytes: text.utf8.count)
        return text
    }

    func ask(_ text: String) -> String {
        send(text)
        return take()
    }
}

extension GatewayLink {
    /// A link in a cluster without a key.
    static func keyless(_ number: UInt32) -> GatewayLink {
        let hello = Hello(clusterName: "c", node: NodeID(high: 9, low: 9), generation: 1, lane: .gateway, worker: 0)
        return GatewayLink(number: number, hello, access: GatewayAccess(nil), itemBytesMax: 1 << 20)
    }
}
