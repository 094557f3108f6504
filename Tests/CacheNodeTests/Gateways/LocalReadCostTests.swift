import Testing

/// The round trips, packets and delayed writes that a holder causes.
@Suite struct LocalReadCostTests {
    /// Returns a holder that has a key of each node, and has read it locally.
    private func warmHolder(nodes: Int, isGateway: Bool = true) throws -> (holder: TestHolder, keys: [String]) {
        let holder = TestHolder(nodes: nodes, isGateway: isGateway)
        let keys = holder.keys
        for _ in 0..<5 { try holder.read(keys) }
        holder.pass(1100)
        for _ in 0..<5 { try holder.read(keys) }
        holder.resetCounts()
        return (holder, keys)
    }

    @Test(arguments: [3, 10, 30])
    func `a page after a pause lacks a lease for one read`(nodes: Int) throws {
        let (holder, keys) = try warmHolder(nodes: nodes)
        for _ in 0..<20 {
            holder.pass(100)
            try holder.read(keys)
        }
        #expect(holder.forwardedReads == 20 && holder.packets == 20 * nodes)
    }

    @Test(arguments: [(3, true), (30, true), (3, false)])
    func `sparse reads send hardly more packets than without local reads`(nodes: Int, isGateway: Bool) throws {
        let (holder, keys) = try warmHolder(nodes: nodes, isGateway: isGateway)
        for round in 0..<6 {
            holder.resetCounts()
            for read in 0..<90 {
                holder.pass(100)
                try holder.read([keys[read % nodes]])
            }
            // The first round spends what the earlier local reads have saved.
            if round > 0 { #expect(holder.packets == 90) }
        }
    }

    @Test func `links whose keys are no longer read are not renewed`() throws {
        let (holder, keys) = try warmHolder(nodes: 10)
        for _ in 0..<10 {
            holder.resetCounts()
            holder.pass(100)
            for _ in 0..<10 { try holder.read(Array(keys[..<2])) }
        }
        #expect(holder.forwardedReads == 1 && holder.packets == 2)
    }

    @Test func `steady reads renew only their own lease, in its last quarter`() throws {
        let (holder, keys) = try warmHolder(nodes: 3)
        for _ in 0..<300 {
            holder.pass(1)
            try holder.read([keys[0]])
        }
        #expect(holder.forwardedReads == 0 && holder.packets == 10)
    }

    @Test func `forwarded reads keep the lease without packets for it`() throws {
        let (holder, keys) = try warmHolder(nodes: 1)
        // This spends the budget, so that the reads below ask for no grant.
        try holder.read((0..<700).map { "scan:\($0)" })
        holder.resetCounts()
        for number in 0..<30 {
            holder.pass(15)
            try holder.read(["scan:x\(number)", keys[0]])
        }
        #expect(holder.forwardedReads == 30 && holder.packets == 30)
    }

    @Test(arguments: [(2, 1), (9, 9)])
    func `a node renews its leases together only if it has few`(nodes: Int, forwarded: Int) throws {
        let (holder, keys) = try warmHolder(nodes: nodes, isGateway: false)
        holder.pass(100)
        try holder.read(keys)
        #expect(holder.forwardedReads == forwarded)
    }

    @Test func `keys that are written soon after their grant stop being held, and other prefixes do not`() throws {
        let (holder, _) = try warmHolder(nodes: 1)
        let rows = (0..<100).map { "row:\($0)" }
        for round in 0..<5 {
            if round == 1 { holder.resetCounts() }
            try holder.read(rows)
            holder.pass(1100)
            for row in rows {
                try holder.read([row])
                try holder.delete([row])
            }
        }
        #expect(holder.delayedWrites < 30)
        holder.resetCounts()
        try holder.read(["page:1", "page:1"])
        #expect(holder.forwardedReads == 1)
    }

    @Test func `a flush is not charged as many delayed writes`() throws {
        let (holder, _) = try warmHolder(nodes: 1)
        let rows = (0..<20).map { "row:\($0)" }
        try holder.read(rows)
        try holder.delete(rows)
        holder.resetCounts()
        try holder.read(["row:100", "row:100"])
        #expect(holder.forwardedReads == 1)
    }
}
