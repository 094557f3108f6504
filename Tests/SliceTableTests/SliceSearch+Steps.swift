import ClusterCore

@testable import SliceTable

/// The model's steps: what the log, the nodes, the clients and faults may do next.
extension SliceSearch {
    mutating func step(
        _ world: World,
        isCalm: Bool = true,
        _ name: @autoclosure () -> String,
        _ change: (inout World) -> Void
    ) {
        var result = world
        change(&result)
        var ended: UInt8 = 0
        for index in 0..<World.nodeCount where view(result.newest, index, result[index]).hasEnded {
            ended |= 1 << index
        }
        result.normalize(ended: ended)
        if result == world { return }
        next.append((result, isCalm))
        if isTelling { names.append(name()) }
    }

    /// Appends an entry to the log, if it has any effect.
    private mutating func record(
        _ entry: UInt16,
        _ world: World,
        isCalm: Bool = true,
        _ name: @autoclosure () -> String,
        _ change: (inout World) -> Void = { _ in }
    ) {
        guard world.hasRoom else { return }
        let newest = world.newest
        let key = UInt32(newest) << 16 | UInt32(entry)
        let number: UInt16
        if let known = followers[key] {
            number = known
        } else {
            var table = tables[Int(newest)]
            var changed: [Int] = []
            table.apply(entries[Int(entry)], at: table.appliedIndex + 1, changed: &changed)
            let isSame = changed.isEmpty && table.unfinishedEnds == tables[Int(newest)].unfinishedEnds
            number = isSame ? newest : self.number(of: table)
            followers[key] = number
        }
        if number == newest { return }
        let row = tables[Int(number)][0]
        step(world, isCalm: isCalm, "recorded: \(name()) → \(row.summary)") { world in
            world.record(number)
            change(&world)
        }
    }

    /// Finds every step that the world may take.
    mutating func expand(_ world: World) {
        next.removeAll(keepingCapacity: true)
        names.removeAll()
        let serving = (0..<World.nodeCount).filter { world[$0].servingState.servingEpoch > 0 && world[$0].hasLease }
        if serving.count > 1 { harm = "two nodes serve the slice: \(serving)" }
        for index in 0..<World.nodeCount {
            let node = world[index]
            if node.isRunning {
                let view = view(index, world)
                readLog(world, index, node)
                prepare(world, index, node, view)
                serve(world, index, node, view)
                readInFailover(world, index, node, view)
                propose(world, index, node, view)
            }
            happen(world, index, node)
        }
        if world.double != 0 {
            record(world.double, world, "a proposal that arrives twice") { $0.double = 0 }
        }
    }

    private mutating func readLog(_ world: World, _ index: Int, _ node: World.Node) {
        guard node.lag > 0 else { return }
        var node = node
        node.lag -= 1
        let view = view(world.table(at: node), index, node).view
        if node.servingState.apply(view) { node.content = 0 }
        if node.servingState.servingEpoch == 0 {
            node.isPending = false
            node.acknowledged = 0
            node.answerer = 0
        }
        if node.servingState.proposal == nil { node.message = 0 }
        step(world, "n\(index) applies epoch \(view.row.epoch), copies \(view.row.inSync.slots)") { $0[index] = node }
    }

    /// Whether a replica accepts a primary's stream in an epoch that is new to it.
    private func joins(_ world: World, _ replica: Int, epoch: UInt32) -> Bool {
        let node = world[replica]
        guard node.isRunning, node.servingState.servingEpoch == 0, epoch > node.streamEpoch else { return false }
        let view = view(replica, world)
        return view.own != nil && node.servingState.takesStream(of: epoch, view)
    }

    private mutating func prepare(_ world: World, _ index: Int, _ node: World.Node, _ view: SliceView) {
        guard node.servingState.isNext(view) else { return }
        for replica in view.row.inSync.slots
        where Int(replica) != index && !node.servingState.equalReplicas.contains(replica)
            && joins(world, Int(replica), epoch: view.row.epoch)
        {
            step(world, "n\(index) makes n\(replica) equal") { world in
                world[index].servingState.prepare(view)
                world[index].servingState.noteEqual(replica, view)
                world[Int(replica)].content = node.content
                world[Int(replica)].leader = UInt8(index)
                world[Int(replica)].streamEpoch = UInt8(view.row.epoch)
                world[Int(replica)].isTentative = false
            }
        }
        guard node.hasLease, node.servingState.mayBegin(view) else { return }
        step(world, "n\(index) serves in epoch \(view.row.epoch), and has write \(node.content)") { world in
            world[index].servingState.begin(view)
            world[index].leader = UInt8(index)
            world[index].streamEpoch = UInt8(view.row.epoch)
            if world.emptyEpoch > 0, world.emptyEpoch <= view.row.epoch {
                world.emptyEpoch = 0
                world.gone = world.lastWrite
            }
        }
    }

    private mutating func serve(_ world: World, _ index: Int, _ node: World.Node, _ view: SliceView) {
        guard node.servingState.servingEpoch > 0 else { return }
        if node.hasLease, view.isPrimary, !node.isPending, world.budget.writes > 0 {
            let replicas = node.servingState.awaitedReplicas(view).slots
            let mayAnswer = replicas.count == 1 || !replyRules.onlySoleReplicaReplies
            for answerer in [0] + (mayAnswer ? replicas.map { UInt8($0) + 1 } : []) {
                let name = "n\(index) takes write \(world.lastWrite + 1)"
                step(world, answerer == 0 ? name : "\(name), which n\(answerer - 1) is to answer") { world in
                    world.budget.writes -= 1
                    world.lastWrite += 1
                    world[index].content = world.lastWrite
                    world[index].isPending = true
                    world[index].answerer = answerer
                    // Only a failover read can observe this flag.
                    world[index].isTentative =
                        world.mayReadInFailover
                        && !node.servingState.awaitedReplicas(view).isSubset(of: view.row.inSync)
                }
            }
        }
        let awaited = node.servingState.awaitedReplicas(view).slots.filter { (node.acknowledged >> $0) & 1 == 0 }
        for replica in awaited where node.isPending && world[Int(replica)].isRunning {
            let follower = world[Int(replica)]
            let epoch = UInt32(node.streamEpoch)
            let follows =
                Int(follower.leader) == index && follower.streamEpoch == node.streamEpoch
                && follower.servingState.takesStream(of: epoch, self.view(Int(replica), world))
            guard follows || joins(world, Int(replica), epoch: epoch) else { continue }
            step(world, "n\(replica) has write \(node.content) from n\(index)") { world in
                world[index].acknowledged |= 1 << replica
                world[Int(replica)].isTentative = node.isTentative
                world[Int(replica)].content = node.content
                world[Int(replica)].leader = UInt8(index)
                world[Int(replica)].streamEpoch = node.streamEpoch
                // The replica replies even if the lease under which the write was made has expired.
                if Int(node.answerer) == Int(replica) + 1 { world.seen = max(world.seen, node.content) }
            }
        }
        if node.hasLease, node.isPending, awaited.isEmpty {
            step(world, "a client hears from n\(index) that write \(node.content) is done") { world in
                world[index].isPending = false
                world[index].acknowledged = 0
                world[index].answerer = 0
                world.seen = max(world.seen, node.content)
            }
        }
        if node.hasLease, !node.isPending || !replyRules.showsOnlyAcknowledged { read(world, index, node) }
        if !node.isPending, node.servingState.mayRelease(view), let nextPrimary = view.row.primary {
            for isLost in [false, true] where !isLost || world.budget.lostWords > 0 {
                step(world, isCalm: !isLost, "n\(index) lets go\(isLost ? ", and its word is lost" : "")") { world in
                    let epoch = world[index].servingState.release(view)
                    if isLost {
                        world.budget.lostWords -= 1
                    } else {
                        world[Int(nextPrimary)].servingState.grant(epoch: epoch)
                    }
                }
            }
        }
    }

    private mutating func read(_ world: World, _ index: Int, _ node: World.Node) {
        if node.content == world.seen { return }
        let isOld =
            node.content == 0 ? world.seen > world.gone : node.content <= world.gone || node.content < world.seen
        if isOld { harm = "a client reads write \(node.content) at n\(index) after write \(world.seen)" }
        if node.content > world.seen {
            step(world, "a client reads write \(node.content) at n\(index)") { $0.seen = node.content }
        }
    }

    private mutating func propose(_ world: World, _ index: Int, _ node: World.Node, _ view: SliceView) {
        if node.message != 0 {
            record(node.message, world, "n\(index)'s proposal") { $0[index].message = 0 }
        }
        let table = tables[Int(world.table(at: node))]
        func offer(_ kind: ServingState.Proposal.Kind, _ replica: Int, _ change: (inout World) -> Void = { _ in }) {
            guard node.servingState.mayPropose(kind, NodeSlot(replica), view) else { return }
            let subject = nodeGeneration(replica, world)
            let action: SliceChange.Action =
                switch kind {
                case .drop: .drop(subject)
                case .add: .add(subject)
                case .transfer: .transfer(to: subject)
                case .settle: .settle
                }
            let known = table.appliedIndex
            let number = number(
                of: .change(
                    SliceChange(action, sender: nodeGeneration(index, world), knownIndex: known, slices: [0..<1])
                )
            )
            for isDoubled in [false, true] where !isDoubled || world.budget.doubles > 0 {
                step(world, isCalm: !isDoubled, "n\(index) would \(kind) n\(replica)\(isDoubled ? ", twice" : "")") {
                    world in
                    world[index].servingState.propose(.init(kind, NodeSlot(replica), knownIndex: known), view)
                    world[index].message = number
                    if isDoubled {
                        world.budget.doubles -= 1
                        world.double = number
                    }
                    change(&world)
                }
            }
        }
        offer(.settle, index)
        for replica in 0..<World.nodeCount where replica != index {
            if world.budget.drops > 0 || !world[replica].isRunning {
                offer(.drop, replica) { $0.budget.drops -= min($0.budget.drops, $0[replica].isRunning ? 1 : 0) }
            }
            if world.budget.transfers > 0 { offer(.transfer, replica) { $0.budget.transfers -= 1 } }
            let newcomer = world[replica]
            guard world.budget.adds > 0, newcomer.isRunning, newcomer.servingState.servingEpoch == 0,
                newcomer.streamEpoch <= node.streamEpoch, !self.view(world.table(at: node), replica, newcomer).hasEnded,
                newcomer.servingState.takesStream(of: UInt32(node.streamEpoch), self.view(replica, world))
            else { continue }
            // It has resynced everything.
            offer(.add, replica) { world in
                world.budget.adds -= 1
                world[replica].isTentative = false
                world[replica].content = node.content
                world[replica].leader = UInt8(index)
                world[replica].streamEpoch = node.streamEpoch
            }
        }
    }

    // MARK: Faults and leases

    private mutating func happen(_ world: World, _ index: Int, _ node: World.Node) {
        let table = tables[Int(world.newest)]
        let nodeGeneration = nodeGeneration(index, world)
        let hasEnded = view(world.newest, index, node).hasEnded
        if node.isRunning, world.budget.crashes > 0 {
            step(world, isCalm: false, "n\(index) crashes") { world in
                world.budget.crashes -= 1
                world[index] = World.Node()
                world[index].isRunning = false
                world[index].hasLease = false
                world[index].generation = node.generation
            }
        }
        if node.hasLease, hasEnded || node.servingState.servingEpoch > 0 {
            step(world, isCalm: hasEnded, "n\(index)'s lease ends") { $0[index].hasLease = false }
        }
        if node.isRunning, !node.hasLease, !hasEnded {
            step(world, "n\(index) has its lease again") { $0[index].hasLease = true }
        }
        for ended in table.unfinishedEnds
        where ended.node == nodeGeneration.node && (!node.hasLease || ended.generation < nodeGeneration.generation) {
            record(number(of: .over(ended)), world, "n\(index) is over")
        }
        end(world, index, node, table)
        beginAgain(world, index, node, table)
    }

    private mutating func end(_ world: World, _ index: Int, _ node: World.Node, _ table: SliceTable) {
        // The generation that the table records, which after a restart is not the node's current one.
        let last = (1...UInt64(node.generation)).first {
            !table.hasEnded(NodeGeneration(node: Self.id(index), generation: $0))
        }
        guard let last else { return }
        let nodeGeneration = NodeGeneration(node: Self.id(index), generation: last)
        let isGone = !node.isRunning || last < node.generation
        guard table.slot(of: nodeGeneration) != nil, isGone || world.budget.falseEnds > 0 else { return }
        for nextPrimary in 0..<World.nodeCount
        where table[0].inSync.removing(NodeSlot(index)).contains(NodeSlot(nextPrimary)) {
            let assignment = SliceAssignment(0..<1, to: [self.nodeGeneration(nextPrimary, world)])
            record(
                number(of: .end(nodeGeneration, isOver: false, reassignments: [assignment])),
                world,
                isCalm: isGone,
                "n\(index)'s life ends"
            ) { world in
                if !isGone { world.budget.falseEnds -= 1 }
            }
        }
        if table[0].inSync.removing(NodeSlot(index)).isEmpty {
            record(
                number(of: .end(nodeGeneration, isOver: false, reassignments: [])),
                world,
                isCalm: isGone,
                "n\(index)'s life ends"
            ) {
                world in
                if !isGone { world.budget.falseEnds -= 1 }
            }
        }
    }

    /// The steps after a fencing: the slice starts empty, or the node's next generation begins.
    private mutating func beginAgain(_ world: World, _ index: Int, _ node: World.Node, _ table: SliceTable) {
        let row = table[0]
        if row.inSync.isEmpty, node.isRunning {
            let owners = [index] + (0..<World.nodeCount).filter { $0 != index && world[$0].isRunning }
            let nodeGenerations = owners.map { nodeGeneration($0, world) }.filter { !table.hasEnded($0) }
            let entry = TableEntry.startEmpty(
                [SliceAssignment(0..<1, to: nodeGenerations)],
                knownIndex: table.appliedIndex
            )
            record(number(of: entry), world, "the slice starts empty") { $0.emptyEpoch = row.epoch + 1 }
        }
        if !node.isRunning, world.budget.returns > 0 {
            step(world, "n\(index) starts again, with nothing") { world in
                world.budget.returns -= 1
                var node = World.Node()
                node.generation = world[index].generation + 1
                _ = node.servingState.apply(
                    table.view(of: 0, as: NodeGeneration(node: Self.id(index), generation: UInt64(node.generation)))
                )
                world[index] = node
            }
        }
        // A generation may be recorded in the log before any slice is assigned to it.
        if node.isRunning {
            record(number(of: .begin(nodeGeneration(index, world))), world, "n\(index)'s life takes part")
        }
        // A node that has applied its own fencing serves nothing; its process continues with the next generation.
        let own = nodeGeneration(index, world)
        guard node.isRunning, view(world.table(at: node), index, node).hasEnded else { return }
        let following = NodeGeneration(node: own.node, generation: own.generation + 1)
        func live(_ world: inout World) {
            world[index].generation += 1
            world[index].hasLease = true
        }
        if row.inSync.isEmpty, row.primary == NodeSlot(index) {
            record(
                number(of: .resume(following, after: own.generation)),
                world,
                "n\(index) goes on in its next life",
                live
            )
        } else if world.budget.returns > 0 {
            step(world, "n\(index) begins its next life") { world in
                world.budget.returns -= 1
                live(&world)
            }
        }
    }
}

extension SliceRow {
    fileprivate var summary: String {
        "\(primary.map { "n\($0)" } ?? "nobody"), copies \(inSync.slots), epoch \(epoch)"
    }
}
