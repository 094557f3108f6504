import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

/// A worker with local reads. The test plays its nodes, which have no items, and give every lease and grant at once.
final class TestHolder {
    private let worker: TestWorker
    private let client: TestClient
    private let peers: [PeerNumber]
    private var granted: Set<[UInt8]> = []
    /// The packets that it has sent. The frames of one iteration for one node share a packet.
    private(set) var packets = 0
    private(set) var forwardedReads = 0
    private(set) var delayedWrites = 0

    init(nodes: Int, isGateway: Bool = true) {
        var configuration = DataPlaneConfiguration()
        (configuration.near.memoryBytes, configuration.near.localAfterMilliseconds) = (16 << 20, 1000)
        configuration.gatewayReads = isGateway ? .primary : nil
        let peers = (0..<UInt32(nodes)).map { PeerNumber($0 + 2) }
        let primaries = (0..<Slice.count).map { peers[$0 % nodes] }
        worker = TestWorker(configuration: configuration, hasStore: false)
        (self.peers, client) = (peers, TestClient(worker))
        let topology = Topology(
            version: 2,
            own: TestWorker.own,
            ringHash: 1,
            peers: ([TestWorker.own] + peers).map {
                Topology.Peer(
                    number: $0,
                    nodeGeneration: TestWorker.nodeGeneration($0),
                    name: "n\($0.value)",
                    cluster: Endpoint(.v4($0.value), port: 1)
                )
            },
            primaries: primaries,
            epochs: Array(repeating: 1, count: Slice.count),
            ownerCount: 1,
            desired: primaries
        )
        worker.plane.adopt(topology, &worker.turn)
        for peer in peers { worker.connect(peer.value) }
    }

    /// One key of each node.
    var keys: [String] {
        peers.compactMap { peer in (0..<10_000).lazy.map { "key:\($0)" }.first { self.primary(of: $0) == peer } }
    }

    private func primary(of key: String) -> PeerNumber {
        peers[Slice.index(of: KeyHash.hash(Array(key.utf8))) % peers.count]
    }

    func pass(_ milliseconds: UInt64) { worker.pass(milliseconds) }

    func resetCounts() { (packets, forwardedReads, delayedWrites) = (0, 0, 0) }

    /// Reads the keys one after the other.
    func read(_ keys: [String]) throws {
        for key in keys {
            client.send("get \(key)\r\n")
            try answer()
            #expect(client.take() == "END\r\n")
        }
    }

    /// Other clients delete these keys of one node, which revokes those that it has granted.
    func delete(_ keys: [String]) throws {
        var frame = LeaseFrame(link: 1, serial: 1)
        frame.revoked = keys.compactMap { granted.remove(Array($0.utf8)) }.map { KeyHash.hash($0) }
        guard !frame.revoked.isEmpty else { return }
        delayedWrites += frame.revoked.count
        var bytes = ByteBuffer()
        frame.append(to: &bytes)
        try deliver(bytes.array(), from: primary(of: keys[0]))
        try answer()
    }

    private func answer() throws {
        let (sends, bytes) = (worker.turn.sends, worker.turn.bytes.array())
        worker.turn.removeAll()
        for peer in peers {
            let packet = sends.flatMap { send -> ArraySlice<UInt8> in
                if case .peer(peer) = send.target { bytes[send.start..<send.end] } else { [] }
            }
            guard !packet.isEmpty else { continue }
            packets += 1
            var answers = ByteBuffer()
            try Self.forEachFrame(in: packet) { try answer($0, $1, into: &answers) }
            try deliver(answers.array(), from: peer)
        }
    }

    private func answer(_ kind: Frame.Kind, _ body: UnsafeRawBufferPointer, into answers: inout ByteBuffer) throws {
        switch kind {
        case .leaseRequest:
            var frame = LeaseFrame(link: 1, serial: 0)
            (frame.token, frame.endMilliseconds) = (try LeaseRequest(body).token, 1)
            frame.unixMilliseconds = worker.now.unixMilliseconds
            if frame.token != 0 { frame.append(to: &answers) }
        case .grantRequest:
            let request = try GrantRequest(body)
            var frame = GrantFrame(link: 1, key: request.key)
            (frame.content, frame.token, frame.endMilliseconds) = (.miss, request.token, .max)
            frame.append(to: &answers)
            granted.insert(Array(request.key))
        default:
            forwardedReads += 1
            ResponseFrame(id: try RequestFrame(body).id, reply: .miss()).append(to: &answers)
        }
    }

    private func deliver(_ packet: [UInt8], from peer: PeerNumber) throws {
        try Self.forEachFrame(in: packet) { kind, body in
            if kind == .response {
                worker.plane.receive(try ResponseFrame(body), from: peer, &worker.turn)
            } else {
                try worker.plane.receive(kind, body, from: peer, link: 1, &worker.turn)
            }
        }
    }

    private static func forEachFrame(
        in packet: [UInt8],
        _ body: (Frame.Kind, UnsafeRawBufferPointer) throws -> Void
    ) throws {
        try packet.withUnsafeBytes { raw in
            var rest = raw
            while let (kind, frame, consumed) = try Frame.next(in: rest) {
                try body(kind, frame)
                rest = UnsafeRawBufferPointer(rebasing: rest[consumed...])
            }
        }
    }
}
