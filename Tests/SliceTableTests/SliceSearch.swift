import ClusterCore

@testable import SliceTable

/// Explores every interleaving of a small model, using the production rules of the table and of a slice on a node.
///
/// An entry is committed in one step, and every node applies the entries in order at its own pace. Leases may expire at
/// any moment; a fenced generation gets no new lease, and is over once its last one has expired. The search is breadth
/// first, so the first violation found has a shortest trace.
struct SliceSearch {
    typealias World = SliceWorld

    struct Result {
        var worlds = 0
        /// The violation, or nil if there is none. `way` has the steps that lead to it.
        var harm: String?
        var way: [String] = []
    }

    let rules: SliceRules
    let readRules: ReplicationRules
    let replyRules: ReplyRules
    /// Tables and entries by number, so that worlds are small.
    var tables: [SliceTable] = []
    var tableNumbers: [SliceTable: UInt16] = [:]
    /// Each node generation's view of each table, and whether that table has fenced it.
    var views: [(view: SliceView, hasEnded: Bool)] = []
    var entries: [TableEntry] = [.over(NodeGeneration(node: NodeID(high: 0, low: 0), generation: 0))]
    var entryNumbers: [TableEntry: UInt16] = [:]
    /// The table that results from applying an entry to a table; the same table if the entry has no effect.
    var followers: [UInt32: UInt16] = [:]

    // What `expand` found.
    var next: [(world: World, isCalm: Bool)] = []
    var names: [String] = []
    var isTelling = false
    var harm: String?

    init(rules: SliceRules = .all, readRules: ReplicationRules = .all, replyRules: ReplyRules = .all) {
        self.rules = rules
        self.readRules = readRules
        self.replyRules = replyRules
    }

    // MARK: The search

    /// - Parameter ownerCount: how many nodes have a replica from the start.
    mutating func run(_ budget: World.Budget, ownerCount: Int = 3, worldsMax: Int = 1_000_000) -> Result {
        var table = SliceTable(sliceCount: 1)
        table.rules = rules
        var changed: [Int] = []
        let nodeGenerations = (0..<World.nodeCount).map { NodeGeneration(node: Self.id($0), generation: 1) }
        table.apply(.startEmpty([SliceAssignment(0..<1, to: nodeGenerations)], knownIndex: 0), at: 1, changed: &changed)
        // The table numbers nodes in order of first appearance; here all are known from the start.
        for replica in ownerCount..<World.nodeCount {
            let drop = SliceChange(
                .drop(nodeGenerations[replica]),
                sender: nodeGenerations[0],
                knownIndex: table.appliedIndex,
                slices: [0..<1]
            )
            table.apply(.change(drop), at: table.appliedIndex + 1, changed: &changed)
        }
        var start = World(table: number(of: table), budget: budget)
        for index in 0..<World.nodeCount {
            start[index].streamEpoch = 1
            _ = start[index].servingState.apply(table.view(of: 0, as: nodeGenerations[index]))
        }
        let view = table.view(of: 0, as: nodeGenerations[0])
        start[0].servingState.prepare(view)
        for replica in view.row.inSync.slots { start[0].servingState.noteEqual(replica, view) }
        start[0].servingState.begin(view)

        var worlds = [start]
        var known = [start: 0]
        var cameFrom = [0]
        var calmWays: [(from: Int, to: Int)] = []
        var index = 0
        while index < worlds.count, worlds.count < worldsMax {
            expand(worlds[index])
            if let harm {
                return Result(worlds: worlds.count, harm: harm, way: way(to: index, worlds, cameFrom))
            }
            for (world, isCalm) in next {
                let place = known[world] ?? worlds.count
                if place == worlds.count {
                    known[world] = place
                    worlds.append(world)
                    cameFrom.append(index)
                }
                if isCalm { calmWays.append((index, place)) }
            }
            index += 1
        }
        if worlds.count >= worldsMax { return Result(worlds: worlds.count, harm: "more than that") }
        if let stuck = firstStuck(worlds, calmWays) {
            let way = way(to: stuck, worlds, cameFrom)
            return Result(worlds: worlds.count, harm: "nobody can serve the slice again", way: way)
        }
        return Result(worlds: worlds.count)
    }

    /// The first world from which no fault-free path leads to a world in which the slice is served.
    private func firstStuck(_ worlds: [World], _ ways: [(from: Int, to: Int)]) -> Int? {
        var isFine = worlds.map { world in
            let row = tables[Int(world.newest)][0]
            let primary = world[Int(row.primary ?? 0)]
            return (primary.servingState.servingEpoch == row.epoch && primary.hasLease)
                || !(0..<World.nodeCount).contains { world[$0].isRunning }
        }
        var hasChanged = true
        while hasChanged {
            hasChanged = false
            for way in ways.reversed() where isFine[way.to] && !isFine[way.from] {
                isFine[way.from] = true
                hasChanged = true
            }
        }
        return isFine.firstIndex(of: false)
    }

    private mutating func way(to place: Int, _ worlds: [World], _ cameFrom: [Int]) -> [String] {
        isTelling = true
        defer { isTelling = false }
        var result: [String] = []
        var place = place
        while place != 0 {
            expand(worlds[cameFrom[place]])
            let step = next.firstIndex { $0.world == worlds[place] }
            result.append(step.map { names[$0] } ?? "?")
            place = cameFrom[place]
        }
        return result.reversed()
    }

    // MARK: Tables and entries

    /// The highest generation that a node can reach.
    static let generationMax: UInt64 = 4

    static func id(_ index: Int) -> NodeID { NodeID(high: 0, low: UInt64(index + 1)) }

    func nodeGeneration(_ index: Int, _ world: World) -> NodeGeneration {
        NodeGeneration(node: Self.id(index), generation: UInt64(world[index].generation))
    }

    mutating func number(of table: SliceTable) -> UInt16 {
        if let known = tableNumbers[table] { return known }
        tables.append(table)
        for index in 0..<World.nodeCount {
            for generation in 1...Self.generationMax {
                let nodeGeneration = NodeGeneration(node: Self.id(index), generation: generation)
                views.append((table.view(of: 0, as: nodeGeneration), table.hasEnded(nodeGeneration)))
            }
        }
        tableNumbers[table] = UInt16(tables.count - 1)
        return UInt16(tables.count - 1)
    }

    mutating func number(of entry: TableEntry) -> UInt16 {
        if let known = entryNumbers[entry] { return known }
        entries.append(entry)
        entryNumbers[entry] = UInt16(entries.count - 1)
        return UInt16(entries.count - 1)
    }

    /// The view that a node has, or would have, at a table.
    func view(_ table: UInt16, _ index: Int, _ node: World.Node) -> (view: SliceView, hasEnded: Bool) {
        views[(Int(table) * World.nodeCount + index) * Int(Self.generationMax) + Int(node.generation) - 1]
    }

    func view(_ index: Int, _ world: World) -> SliceView {
        view(world.table(at: world[index]), index, world[index]).view
    }
}
