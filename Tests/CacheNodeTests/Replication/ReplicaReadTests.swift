import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable
import Testing

@testable import CacheNode

/// Reads that a replica serves in place of the primary.
@Suite struct ReplicaReadTests {
    private let keys = Keys.all
    /// How long a primary counts a permit of 100 ms.
    private static let countedMilliseconds: UInt64 = 137
    private let primary = Result.elsewhere(PeerNumber(1))

    /// The first node serves the slice and has written `a` a second ago; the others have replicas.
    private func cluster(_ count: Int = 2, rules: ReplicationRules = .all, hasDisks: Bool = false) throws -> TestCluster
    {
        var configuration = ReplicationConfiguration()
        configuration.rules = rules
        let cluster = try TestCluster.inSync(count, configuration: configuration, hasDisks: hasDisks)
        cluster.request(0, .set, keys[0], "a")
        try cluster.run()
        cluster.nodes[0].completions = []
        cluster.pass(1000)
        return cluster
    }

    /// Returns the primaries that a replica asks for a permit now. `zones` has the zone of each member.
    private func beginRound(_ cluster: TestCluster, at replica: Int = 1, zones: [String] = ["", ""]) -> [NodeSlot] {
        let peers = zones.enumerated().map { index, zone in
            Topology.Peer(
                number: PeerNumber(UInt32(index + 1)),
                nodeGeneration: NodeGeneration(node: NodeID(high: 0, low: UInt64(index + 1)), generation: 1),
                name: "n",
                cluster: Endpoint(.v4(1), port: 1),
                zone: zone
            )
        }
        let primaries = Array(repeating: PeerNumber(1), count: Slice.count)
        let topology = Topology(
            version: 1,
            own: cluster.nodes[replica].number,
            ringHash: 1,
            peers: peers,
            primaries: primaries,
            epochs: Array(repeating: 1, count: Slice.count),
            ownerCount: 1,
            desired: primaries
        )
        var demand = PermitDemand()
        cluster.change(replica) { shard, _ in shard.beginReadRequest(now: cluster.now.instant, &demand) }
        return demand.primaries(in: topology, cluster.look(replica) { $0.core.peers })
    }

    /// A replica requests a read permit; returns whether it gets one. `appliedIndex` is the last log entry that it has
    /// applied; nil means all.
    @discardableResult
    private func permit(
        _ cluster: TestCluster,
        to replica: Int = 1,
        appliedIndex: UInt64? = nil
    ) -> Bool {
        let now = cluster.now
        _ = beginRound(cluster, at: replica)
        let known = appliedIndex ?? cluster.table.appliedIndex
        let slots = [0, replica].map { cluster.table.slot(of: cluster.nodes[$0].nodeGeneration) ?? 99 }
        let request = ReadRequest(askedAt: now.instant, appliedIndex: known, branch: 0, milliseconds: 100)
        let settled = cluster.change(0) { shard, turn in
            shard.noteReader(slots[1], request, &turn)
            return shard.permitReads(at: slots[1], request, now)
        }
        guard let settled else { return false }
        let permit = ReadPermit(askedAt: now.instant, settledVersion: settled, unixMilliseconds: now.unixMilliseconds)
        cluster.change(replica) { shard, _ in shard.take(permit, from: slots[0]) }
        return true
    }

    private func read(_ cluster: TestCluster, _ index: Int = 1, key: Int = 0) -> Result {
        cluster.request(index, .get, keys[key])
    }

    private func hit(_ value: String) -> Result { .done(.hit, Array(value.utf8)) }

    @Test func `a replica answers while it may, and has the value`() throws {
        let cluster = try cluster()
        #expect(read(cluster) == primary)
        let slots = beginRound(cluster)
        #expect(slots == [cluster.table.slot(of: cluster.nodes[0].nodeGeneration)])
        #expect(permit(cluster))
        #expect(read(cluster) == hit("a"))
        #expect(read(cluster, key: 1) == primary)
        #expect(cluster.request(1, .touch, keys[0]) == primary)
        cluster.pass(99)
        #expect(read(cluster) == hit("a"))
        cluster.pass(1)
        #expect(read(cluster) == primary)
    }

    @Test func `a lookup is pending only under a permit, and does not outlive it`() throws {
        let cluster = try cluster(hasDisks: true)
        cluster.demote(1, [keys[0]])
        #expect(read(cluster) == primary)
        permit(cluster)
        #expect(read(cluster) == .awaitsItem)
        #expect(cluster.withRecord(1, keys[0]) { read(cluster) } == hit("a"))
        cluster.pass(250)
        #expect(cluster.withRecord(1, keys[0]) { read(cluster) } == primary)
        #expect(read(cluster) == primary)
    }

    @Test func `a permit must be valid after the request has arrived, whenever the iteration began`() throws {
        let cluster = try cluster()
        permit(cluster)
        func isAnswered(after milliseconds: UInt64) -> Bool {
            keys[0].withUnsafeBytes { key in
                cluster.change(1) { shard, turn in
                    turn.context.readAt = turn.now.instant.advanced(byMilliseconds: milliseconds)
                    let (frame, origin) = (
                        RequestFrame(id: 1, epoch: 0, verb: .get, key: key), Origin(worker: 0, link: 0, id: 1)
                    )
                    guard case .done = shard.execute(frame, hash: KeyHash.hash(key), origin: origin, &turn) else {
                        return false
                    }
                    return true
                }
            }
        }
        #expect(isAnswered(after: 99) && !isAnswered(after: 100))
    }

    @Test func `each read renews the permit once, up to a second's worth`() throws {
        let cluster = try cluster()
        func renewals(after reads: Int) -> Int {
            for _ in 0..<reads { _ = read(cluster) }
            return (0..<100).count { _ in !beginRound(cluster).isEmpty }
        }
        #expect([0, 3, 1000].map(renewals) == [0, 3, 16])
    }

    /// How many permits a replica asks for after that many reads.
    private func requests(after reads: Int, zones: [String]) throws -> Int {
        let cluster = try cluster()
        for _ in 0..<reads { _ = read(cluster) }
        return (0..<20).count { _ in !beginRound(cluster, zones: zones).isEmpty }
    }

    @Test func `among many members, a permit is asked for only while its reads pay for it`() throws {
        let zones = Array(repeating: "", count: PermitDemand.smallMembersMax + 1)
        #expect(try requests(after: PermitDemand.readsMin - 1, zones: zones) == 0)
        #expect(try requests(after: PermitDemand.readsMin, zones: zones) == 1)
        #expect(try requests(after: 3, zones: Array(zones.dropLast())) == 3)
    }

    @Test func `a single read renews the permit of another zone's primary, whatever the cluster's size`() throws {
        let others = Array(repeating: "b", count: 11)
        #expect(try requests(after: 3, zones: ["a"] + others) == 3)
        #expect(try requests(after: 3, zones: ["b"] + others) == 0)
    }

    @Test func `the primary learns of a replica's reads although they no longer raise the frequency`() throws {
        let cluster = try cluster()
        for _ in 0..<3 { cluster.request(0, .get, keys[0]) }
        cluster.request(0, .set, keys[0], "b")
        try cluster.run()
        cluster.pass(5000)
        func accesses() -> (isFetched: Bool, idleSeconds: UInt32)? {
            keys[0].withUnsafeBytes { key in
                cluster.look(0) { shard in
                    shard.peek(hash: KeyHash.hash(key), key: key, now: cluster.now).map {
                        ($0.isFetched, $0.idleSeconds(now: cluster.now))
                    }
                }
            }
        }
        #expect(try #require(accesses()) == (false, 5))
        for _ in 0..<5 {
            cluster.pass(2000)
            permit(cluster)
            #expect(read(cluster) == hit("b"))
            cluster.advance(1)
            try cluster.run()
            #expect(try #require(accesses()) == (true, 0))
        }
    }

    @Test func `reads that are reported ahead of a write count for the old value only`() throws {
        let cluster = try cluster()
        let hash = keys[0].withUnsafeBytes { KeyHash.hash($0) }
        func isFetched() -> Bool? {
            keys[0].withUnsafeBytes { key in
                cluster.look(0) { $0.peek(hash: hash, key: key, now: cluster.now)?.isFetched }
            }
        }
        permit(cluster)
        for _ in 0..<2 { #expect(read(cluster) == hit("a")) }
        cluster.change(1) { shard, turn in AccessReports.sendReads(of: hash, to: PeerNumber(1), &shard.core, &turn) }
        try cluster.run()
        #expect(isFetched() == true)
        cluster.request(0, .set, keys[0], "b")
        try cluster.run()
        cluster.pass(60)
        cluster.advance(1)
        try cluster.run()
        #expect(isFetched() == false)
    }

    @Test(arguments: [false, true])
    func `a value that another replica may lack is asked of the primary`(isOff: Bool) throws {
        let cluster = try cluster(3, rules: isOff ? .without(\.replicasReadSettled) : .all)
        cluster.request(0, .set, keys[0], "b")
        for entry in cluster.take(to: 1) { try cluster.deliver(entry) }
        cluster.pass(10)
        permit(cluster)
        #expect(read(cluster) == (isOff ? hit("b") : primary))
        try cluster.run()
        permit(cluster)
        #expect(read(cluster) == hit("b"))
    }

    @Test func `what expires by the primary's clock is asked there`() throws {
        let cluster = try cluster()
        cluster.request(0, .set, keys[0], "b", exptime: 10)
        try cluster.run()
        cluster.pass(9000)
        permit(cluster)
        #expect(read(cluster) == hit("b"))
        // The replica's clock is behind.
        cluster.pass(990)
        permit(cluster)
        cluster.now.unixMilliseconds -= 5000
        cluster.pass(10)
        #expect(read(cluster) == primary)
    }

    @Test func `a pause voids permits, also those that were requested before it`() throws {
        let cluster = try cluster()
        permit(cluster)
        #expect(read(cluster) == hit("a"))
        cluster.change(1) { shard, turn in shard.voidReadPermits(now: turn.now.instant) }
        #expect(read(cluster) == primary)
        permit(cluster)
        #expect(read(cluster) == primary)
        cluster.pass(1)
        permit(cluster)
        #expect(read(cluster) == hit("a"))
    }

    /// Before the current stream began, the primary did not wait for this replica, or did not serve the slice.
    @Test func `a permit counts for what was followed when it was asked for`() throws {
        let cluster = try cluster()
        permit(cluster)
        cluster.change(0) { $0.interrupt(cluster.nodes[1].number, &$1) }
        cluster.pass(20)
        cluster.advance(0)
        try cluster.run()
        #expect(cluster.isInSync(1))
        #expect(read(cluster) == primary)
        permit(cluster)
        #expect(read(cluster) == hit("a"))
    }

    @Test func `who prepares to serve gives no permit`() throws {
        let cluster = try cluster(3)
        cluster.record(.end(cluster.nodes[0].nodeGeneration, isOver: true, reassignments: []))
        let now = cluster.now
        let slots = cluster.nodes.map { cluster.table.slot(of: $0.nodeGeneration) }
        let next = cluster.table.view(of: cluster.slice, as: cluster.nodes[1].nodeGeneration).isPrimary ? 1 : 2
        let other = try #require(slots[3 - next])
        let request = ReadRequest(askedAt: now.instant, appliedIndex: .max, branch: 0, milliseconds: 100)
        func isGiven() -> Bool {
            cluster.change(next) { shard, _ in shard.permitReads(at: other, request, now) != nil }
        }
        #expect(!isGiven())
        try cluster.run()
        #expect(isGiven())
    }

    /// Otherwise the replica could return the older value after a client has seen the newer one.
    @Test(arguments: [false, true])
    func `nothing is answered without a replica that may still answer`(isOff: Bool) throws {
        let cluster = try cluster(rules: isOff ? .without(\.awaitsReadPermits) : .all)
        permit(cluster)
        cluster.deaf = 1
        cluster.pass(20)
        cluster.request(0, .set, keys[0], "b")
        _ = cluster.take(to: 1)
        cluster.record(
            .change(
                SliceChange(
                    .drop(cluster.nodes[1].nodeGeneration),
                    sender: cluster.nodes[0].nodeGeneration,
                    knownIndex: .max,
                    slices: [cluster.slice..<(cluster.slice + 1)]
                )
            )
        )
        #expect(cluster.answers(0) == (isOff ? [.stored] : []))
        #expect(read(cluster) == hit("a"))
        #expect(read(cluster, 0) == (isOff ? hit("b") : .pending))
        cluster.pass(Self.countedMilliseconds - 21)
        cluster.advance(0)
        #expect(cluster.answers(0).isEmpty != isOff)
        #expect(read(cluster) == primary)
        cluster.pass(1)
        cluster.advance(0)
        #expect(cluster.answers(0).first == .stored)
    }

    private func dropReplica(_ cluster: TestCluster, _ node: Int) throws {
        let drop = SliceChange(
            .drop(cluster.nodes[node].nodeGeneration),
            sender: cluster.nodes[0].nodeGeneration,
            knownIndex: .max,
            slices: [cluster.slice..<(cluster.slice + 1)]
        )
        cluster.record(.change(drop))
        try cluster.run()
    }

    @Test func `a replica that knows that it is none is not waited for`() throws {
        let cluster = try cluster(3)
        permit(cluster, to: 2)
        cluster.request(0, .set, keys[0], "b")
        try dropReplica(cluster, 2)
        #expect(cluster.answers(0).isEmpty)
        permit(cluster, to: 2)
        #expect(cluster.answers(0) == [.stored])
        #expect(read(cluster, 2) == primary)
    }

    @Test func `nor is one whose report has overtaken the entry`() throws {
        let cluster = try cluster(3)
        permit(cluster, to: 2, appliedIndex: cluster.table.appliedIndex + 1)
        cluster.request(0, .set, keys[0], "b")
        try dropReplica(cluster, 2)
        #expect(cluster.answers(0) == [.stored])
    }

    /// Otherwise a dropped replica would keep serving reads although it no longer receives writes.
    @Test(arguments: [false, true])
    func `who does not know the log gets no permit`(isOff: Bool) throws {
        let cluster = try cluster(rules: isOff ? .without(\.readPermitsNeedLog) : .all)
        let before = cluster.table.appliedIndex
        cluster.deaf = 1
        let drop = SliceChange(
            .drop(cluster.nodes[1].nodeGeneration),
            sender: cluster.nodes[0].nodeGeneration,
            knownIndex: .max,
            slices: [cluster.slice..<(cluster.slice + 1)]
        )
        cluster.record(.change(drop))
        cluster.pass(300)
        cluster.advance(0)
        cluster.request(0, .set, keys[0], "b")
        _ = cluster.take(to: 1)
        #expect(permit(cluster, appliedIndex: before) == isOff)
        #expect(read(cluster, 0) == hit("b"))
        #expect(read(cluster) == (isOff ? hit("a") : primary))
    }

    /// The previous primary may have granted read permits, which outlast it.
    @Test func `a primary that begins without a replica waits for its permits`() throws {
        let cluster = try cluster(3)
        cluster.deaf = 2
        cluster.record(.end(cluster.nodes[2].nodeGeneration, isOver: true, reassignments: []))
        cluster.record(.end(cluster.nodes[0].nodeGeneration, isOver: true, reassignments: []))
        try cluster.run()
        #expect(cluster.look(1) { $0.serves(cluster.slice) })
        #expect(cluster.request(1, .set, keys[0], "b") == .pending)
        cluster.pass(Self.countedMilliseconds - 1)
        cluster.advance(1)
        #expect(cluster.answers(1).isEmpty)
        cluster.pass(1)
        cluster.advance(1)
        #expect(cluster.answers(1) == [.stored])
    }

    @Test func `nobody waits where replicas answer no reads`() throws {
        let cluster = try TestCluster.inSync(3, configuration: .primaryReads)
        cluster.record(.end(cluster.nodes[2].nodeGeneration, isOver: true, reassignments: []))
        cluster.record(.end(cluster.nodes[0].nodeGeneration, isOver: true, reassignments: []))
        try cluster.run()
        #expect(cluster.request(1, .set, keys[0], "b") == .done(.stored, []))
    }
}
