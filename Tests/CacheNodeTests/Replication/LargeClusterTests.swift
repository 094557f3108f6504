import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

@Suite struct LargeClusterTests {
    /// Assigns slices round-robin. The node with the number `100 + n` is the next generation of node `n`.
    private func topology(
        _ version: UInt64,
        _ numbers: [UInt32],
        moved: [Int] = [],
        lacksQuorum: Bool = false
    ) -> Topology {
        let peers = numbers.map {
            Topology.Peer(
                number: PeerNumber($0),
                nodeGeneration: NodeGeneration(node: NodeID(high: 0, low: UInt64($0 % 100)), generation: UInt64($0)),
                name: "n",
                cluster: Endpoint(.v4(1), port: 1)
            )
        }
        let desired = (0..<Slice.count).map { peers[$0 % peers.count].number }
        var primaries = desired
        for slice in moved { primaries[slice] = peers[0].number }
        return Topology(
            version: version,
            own: peers[0].number,
            ringHash: 0,
            peers: peers,
            primaries: primaries,
            epochs: Array(repeating: 1, count: Slice.count),
            changedSlices: moved,
            ownerCount: 1,
            desired: desired,
            lacksQuorum: lacksQuorum
        )
    }

    private func delays(members: UInt32, isGateway: Bool) -> [UInt64] {
        var schedule = RedialSchedule(isGateway: isGateway)
        schedule.adopt(topology(1, Array(1...members)))
        return (0..<20).map { _ in
            schedule.postpone(PeerNumber(2), hasFailed: true, now: Instant(nanoseconds: 0))
            return schedule[PeerNumber(2)].nanoseconds / 1_000_000
        }
    }

    @Test func `gateways redial with jitter, and large clusters back off`() {
        #expect(Set(delays(members: 3, isGateway: false)) == [LinkRules.retryMilliseconds])
        let (gateway, large) = (delays(members: 3, isGateway: true), delays(members: 60, isGateway: false))
        #expect(Set(gateway).count > 5 && gateway.allSatisfy { (25..<75).contains($0) })
        #expect(large[0] < 150 && large[5...].allSatisfy { (500..<1500).contains($0) })
    }

    /// For each reachable primary, how many probes it gets in 10 s without a quorum. It refuses them all.
    private func probes(members: UInt32, reachable: UInt32) throws -> [Int] {
        let worker = TestWorker(hasStore: false)
        worker.plane.adopt(topology(5, Array(1...members), lacksQuorum: true), &worker.turn)
        for peer in 2...reachable + 1 { worker.connect(peer) }
        var counts: [PeerNumber: Int] = [:]
        for _ in 0..<1000 {
            worker.pass(10)
            for probe in try worker.takeForwarded(epoch: 0) {
                counts[probe.peer, default: 0] += 1
                worker.respond(probe, .notPrimary)
            }
        }
        #expect(counts.count == reachable)
        return Array(counts.values)
    }

    @Test(arguments: [20, 50] as [UInt32])
    func `without a quorum, a worker spreads 50 probes a second over the primaries`(primaries: UInt32) throws {
        let counts = try probes(members: primaries + 1, reachable: primaries)
        #expect(counts.reduce(0, +) <= 500 && counts.allSatisfy { $0 >= 9 }, "\(counts)")
    }

    @Test func `a few suspects are probed often, even in a large cluster`() throws {
        #expect(try probes(members: 60, reachable: 2).allSatisfy { $0 >= 60 })
    }

    @Test func `a worker derives only the routes that have changed, unless it has missed a topology`() {
        var routes = RouteTable(topology(1, [1, 2, 3]), reads: .primary)
        let before = routes.visitedSlices
        routes.adopt(topology(2, [1, 2, 3], moved: [4]))
        let (visited, moved) = (routes.visitedSlices - before, routes.primary(of: 4))
        routes.adopt(topology(4, [1, 2, 3]))
        let returned = routes.primary(of: 4)
        #expect(visited == 1 && moved == PeerNumber(1) && returned == PeerNumber(2))
    }

    @Test func `a gateway follows a restart and a handoff without getting the owners again`() throws {
        var history = RouteHistory()
        var routes = GatewayRoutes(
            nodeGeneration: NodeGeneration(node: NodeID(high: 9, low: 9), generation: 1),
            name: "g",
            zone: "",
            clients: .init()
        )
        var sizes: [[Int]] = []
        for theirs in [topology(1, [1, 2, 3]), topology(2, [1, 102, 3]), topology(3, [1, 102, 3], moved: [4])] {
            history.follow(theirs)
            var (update, buffer) = (TopologyUpdate(), [UInt8]())
            history.addChanges(since: theirs.version - 1, to: &update)
            sizes.append([update.routes.count, update.owners.count])
            var bytes = ByteBuffer()
            update.append(to: &bytes)
            buffer += bytes.array().dropFirst(Frame.headerBytes)
            routes.apply(try buffer.withUnsafeBytes { try TopologyUpdate($0) })
            let ours = routes.publish(isCutOff: false)
            let generations = [ours, theirs].map { side in
                (side.primaries + side.desired).map { side.peer($0)?.nodeGeneration }
            }
            #expect(generations[0].elementsEqual(generations[1]))
        }
        #expect(sizes == [[Slice.count, Slice.count], [0, 0], [1, 0]])
    }

    @Test func `the total backlog counts once more than a few links have one`() {
        var backlog = LinkBacklog()
        let areFull = (1...5 as ClosedRange<UInt32>).map { peer in
            backlog.add(100, for: PeerNumber(peer))
            return backlog.isFull(limit: 200)
        }
        #expect(areFull == [false, false, false, false, true] && !backlog.isFull(limit: 501))
    }

    @Test func `a set of slices yields its members in order, across words`() {
        var set = SliceSet(slices: 200)
        for local: LocalSlice in [199, 0, 64, 63, 7] { set[local] = true }
        set[7] = false
        #expect(Array(set) == [0, 63, 64, 199] && set.first(from: 65) == 199 && set.first(from: 200) == nil)
    }
}
