import ClusterCore

@testable import SliceTable

/// A model of `ShardPlane.readInFailover`. Any other steps may lie between a read's confirmation and its answer.
extension SliceSearch {
    mutating func readInFailover(_ world: World, _ index: Int, _ node: World.Node, _ view: SliceView) {
        guard let own = view.own, view.row.inSync.contains(own), view.row.previous == nil, node.hasLease,
            node.servingState.servingEpoch == 0, node.streamEpoch > 0, Int(node.leader) != index
        else { return }
        guard let read = node.read else {
            // A quorum of voters confirms that the replica has applied what was committed when the read began.
            guard world.budget.failoverReads > 0, node.lag == 0 || !readRules.failoverReadsNeedQuorum else { return }
            return step(world, "a read begins at the replica n\(index)") { world in
                world.budget.failoverReads -= 1
                world[index].read = World.FailoverRead(content: node.content, seen: world.seen, gone: world.gone)
            }
        }
        // A later write needs a later confirmation.
        guard node.content == read.content else { return }
        let isOldest = view.row.inSync.slots.allSatisfy { slot in
            let isSource = slot == view.row.primary && Int(slot) == Int(node.leader)
            return isSource || (world[Int(slot)].isRunning && world[Int(slot)].content >= node.content)
        }
        guard isOldest || !readRules.failoverReadsCompareReplicas,
            !node.isTentative || !readRules.failoverReadsSkipTentative
        else { return }
        if node.content == 0 ? read.seen > read.gone : node.content <= read.gone || node.content < read.seen {
            harm = "a client reads write \(node.content) at the replica n\(index) after write \(read.seen)"
        }
        step(world, "a client reads write \(node.content) at the replica n\(index)") { world in
            world[index].read = nil
            world.seen = max(world.seen, node.content)
        }
    }
}
