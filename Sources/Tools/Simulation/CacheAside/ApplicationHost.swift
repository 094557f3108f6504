import ClusterCore

/// A machine of an application: one client address, whose connections all go to one node or gateway.
final class ApplicationHost {
    /// So many connections a pool has at least, so that its threads swap them.
    private static let poolCountMin = 3

    let machine: SimulatedNode
    let address: UInt64
    let style: AsideLoad.Style
    private unowned let world: World
    private let timeoutMilliseconds: UInt64
    private var connections: [ApplicationConnection] = []
    private var random: Xoshiro256
    /// By key. Looked up only.
    private var overlaps: [Int: RowHistory.Overlap] = [:]
    /// Keys of which a read has missed or failed. Looked up only.
    private var missedKeys: Set<Int> = []

    init(
        _ world: World,
        at machine: SimulatedNode,
        style: AsideLoad.Style,
        timeoutMilliseconds: UInt64 = World.clientPatienceMilliseconds,
        seed: UInt64
    ) {
        precondition(style != .mixed, "a host has one style")
        (self.world, self.machine, self.style, self.timeoutMilliseconds) = (world, machine, style, timeoutMilliseconds)
        random = Xoshiro256(seed: seed)
        address = random.next()
    }

    /// The connection for the next request of the thread with that number.
    func connection(for thread: Int) -> ApplicationConnection {
        let count = style == .dedicated ? thread + 1 : style == .pooled ? Self.poolCountMin : 1
        while connections.count < count { addConnection() }
        guard style == .pooled else { return connections[count - 1] }
        return connections.filter(\.isIdle).randomElement(using: &random) ?? addConnection()
    }

    func closeAll() {
        for connection in connections { connection.close() }
    }

    /// A thread begins to fetch the key. It calls `leave` when it has ended.
    func join(_ key: Int) -> RowHistory.Overlap {
        let overlap = overlaps[key] ?? RowHistory.Overlap(began: world.time)
        overlaps[key] = overlap
        overlap.count += 1
        overlap.openCount += 1
        return overlap
    }

    func noteMiss(_ key: Int) { missedKeys.insert(key) }

    /// Whether a `set` of the key from here could be taken for a refill.
    func mayHaveMiss(of key: Int) -> Bool { overlaps[key] != nil || missedKeys.contains(key) }

    func leave(_ key: Int) {
        overlaps[key]?.openCount -= 1
        if overlaps[key]?.openCount == 0 { overlaps[key] = nil }
    }

    @discardableResult
    private func addConnection() -> ApplicationConnection {
        let added = ApplicationConnection(
            world,
            to: machine,
            address: address,
            timeoutMilliseconds: timeoutMilliseconds
        )
        connections.append(added)
        return added
    }
}
