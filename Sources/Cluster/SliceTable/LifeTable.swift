import ClusterCore

/// Which lives last, which have ended, and which of these may still have a lease.
struct LifeTable: Hashable, Sendable {
    struct Node: Hashable, Sendable {
        var id: NodeID
        /// The life that lasts; 0 where none does.
        var generation: UInt64 = 0
        /// The latest life that ended. It and all before it get no lease, ever.
        var endedGeneration: UInt64 = 0
    }

    /// A life that has ended, while its last lease may run.
    struct End: Hashable, Sendable {
        var number: UInt32
        var life: Life
    }

    /// By slot, in the order in which entries first named them. None is ever forgotten, or an old life could return.
    private(set) var nodes: [Node] = []
    /// By number.
    private(set) var ends: [End] = []
    private(set) var endCount: UInt32 = 0

    init() {}

    /// What a snapshot says.
    init(nodes: [Node], ends: [End], endCount: UInt32) {
        self.nodes = nodes
        self.ends = ends
        self.endCount = endCount
    }

    /// Looks at all nodes; fine below some thousands.
    func slot(of id: NodeID) -> NodeSlot? {
        nodes.firstIndex { $0.id == id }.map { NodeSlot($0) }
    }

    /// The slot of a life that lasts.
    func slot(of life: Life) -> NodeSlot? {
        guard life.generation > 0, let slot = slot(of: life.node) else { return nil }
        return nodes[Int(slot)].generation == life.generation ? slot : nil
    }

    func hasEnded(_ life: Life) -> Bool {
        guard let slot = slot(of: life.node) else { return false }
        return life.generation <= nodes[Int(slot)].endedGeneration
    }

    /// The slot of a life that an entry names to take part; nil where it has ended or an earlier one has not.
    ///
    /// That a life is there proves that the earlier ones of its node are over.
    mutating func admit(_ life: Life) -> NodeSlot? {
        if let slot = slot(of: life) { return slot }
        guard life.generation > 0, !hasEnded(life) else { return nil }
        let slot = slot(of: life.node) ?? NodeSlot(nodes.count)
        if Int(slot) == nodes.count {
            guard slot < .max - 1 else { return nil }
            nodes.append(Node(id: life.node))
        }
        guard nodes[Int(slot)].generation == 0 else { return nil }
        nodes[Int(slot)].generation = life.generation
        ends.removeAll { $0.life.node == life.node }
        return slot
    }

    /// Ends a life and all before it.
    ///
    /// - Returns: the slot of the life that lasted until now, and the number of its end; nil where none did.
    mutating func end(_ life: Life, isOver: Bool) -> (slot: NodeSlot, number: UInt32)? {
        guard life.generation > 0, !hasEnded(life) else { return nil }
        // One that held nothing is remembered too.
        guard let slot = slot(of: life.node) ?? admit(life) else { return nil }
        let last = nodes[Int(slot)].generation
        nodes[Int(slot)].endedGeneration = life.generation
        guard last > 0, last <= life.generation else { return nil }
        nodes[Int(slot)].generation = 0
        endCount += 1
        if !isOver { ends.append(End(number: endCount, life: life)) }
        return (slot, endCount)
    }

    /// The last lease of a life and of all before it has run out.
    mutating func finish(_ life: Life) {
        ends.removeAll { $0.life.node == life.node && $0.life.generation <= life.generation }
    }

    /// Whether all lives are over that ended up to a number.
    func areOver(through number: UInt32) -> Bool { ends.first.map { $0.number > number } ?? true }
}
