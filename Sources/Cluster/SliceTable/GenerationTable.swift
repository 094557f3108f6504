import ClusterCore

/// Tracks which generations are active, which have ended, and which of those may still have a lease.
struct GenerationTable: Hashable, Sendable {
    struct Node: Hashable, Sendable {
        var id: NodeID
        /// The active generation; 0 if there is none.
        var generation: UInt64 = 0
        /// The latest generation that ended. It and all before it get no lease, ever.
        var endedGeneration: UInt64 = 0
    }

    /// A generation that has ended, but whose last lease may still be valid.
    struct End: Hashable, Sendable {
        var number: UInt32
        var nodeGeneration: NodeGeneration
    }

    /// By slot, in the order in which entries first named them. None is ever forgotten, or an old generation could return.
    private(set) var nodes: [Node] = []
    /// By number.
    private(set) var ends: [End] = []
    private(set) var endCount: UInt32 = 0
    /// All slots, sorted by the ids of their nodes.
    private var slotsByID: [NodeSlot] = []

    init() {}

    /// Restores the table from a snapshot.
    init(nodes: [Node], ends: [End], endCount: UInt32) {
        self.nodes = nodes
        self.ends = ends
        self.endCount = endCount
        slotsByID = nodes.indices.sorted { nodes[$0].id < nodes[$1].id }.map { NodeSlot($0) }
    }

    func slot(of id: NodeID) -> NodeSlot? {
        let rank = rank(of: id)
        return rank < slotsByID.count && nodes[Int(slotsByID[rank])].id == id ? slotsByID[rank] : nil
    }

    private func rank(of id: NodeID) -> Int { slotsByID.partitionPoint { nodes[Int($0)].id < id } }

    /// The slot of an active generation.
    func slot(of nodeGeneration: NodeGeneration) -> NodeSlot? {
        guard nodeGeneration.generation > 0, let slot = slot(of: nodeGeneration.node) else { return nil }
        return nodes[Int(slot)].generation == nodeGeneration.generation ? slot : nil
    }

    func hasEnded(_ nodeGeneration: NodeGeneration) -> Bool {
        guard let slot = slot(of: nodeGeneration.node) else { return false }
        return nodeGeneration.generation <= nodes[Int(slot)].endedGeneration
    }

    /// Activates a generation and returns its slot; nil if it has ended or an earlier one is still active.
    ///
    /// A new generation proves that the earlier ones of its node have stopped serving.
    mutating func admit(_ nodeGeneration: NodeGeneration) -> NodeSlot? {
        if let slot = slot(of: nodeGeneration) { return slot }
        guard nodeGeneration.generation > 0, !hasEnded(nodeGeneration) else { return nil }
        let slot = slot(of: nodeGeneration.node) ?? NodeSlot(nodes.count)
        if Int(slot) == nodes.count {
            guard slot < .max - 1 else { return nil }
            nodes.append(Node(id: nodeGeneration.node))
            slotsByID.insert(slot, at: rank(of: nodeGeneration.node))
        }
        guard nodes[Int(slot)].generation == 0 else { return nil }
        nodes[Int(slot)].generation = nodeGeneration.generation
        ends.removeAll { $0.nodeGeneration.node == nodeGeneration.node }
        return slot
    }

    /// Ends a generation and all before it.
    ///
    /// - Returns: the slot of the generation that was active, and the number of its end; nil if none was active.
    mutating func end(_ nodeGeneration: NodeGeneration, isOver: Bool) -> (slot: NodeSlot, number: UInt32)? {
        guard nodeGeneration.generation > 0, !hasEnded(nodeGeneration) else { return nil }
        // The end is recorded even for a node that has no slot yet.
        guard let slot = slot(of: nodeGeneration.node) ?? admit(nodeGeneration) else { return nil }
        let last = nodes[Int(slot)].generation
        nodes[Int(slot)].endedGeneration = nodeGeneration.generation
        guard last > 0, last <= nodeGeneration.generation else { return nil }
        nodes[Int(slot)].generation = 0
        endCount += 1
        if !isOver { ends.append(End(number: endCount, nodeGeneration: nodeGeneration)) }
        return (slot, endCount)
    }

    /// The last lease of a generation and of all before it has run out.
    mutating func finish(_ nodeGeneration: NodeGeneration) {
        ends.removeAll {
            $0.nodeGeneration.node == nodeGeneration.node && $0.nodeGeneration.generation <= nodeGeneration.generation
        }
    }

    /// Whether the leases have expired for all ends up to that number.
    func areOver(through number: UInt32) -> Bool { ends.first.map { $0.number > number } ?? true }
}
