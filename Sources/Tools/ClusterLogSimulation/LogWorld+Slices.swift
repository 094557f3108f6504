import ClusterCore
import ClusterLog
import Raft
import SliceTable

/// Runs the one-item slices: carries out the decisions of `SliceKeeper` and the clients' requests.
extension LogWorld {
    /// Applies a change of the slice's row in the log's table to the node.
    func applyRow(_ slice: Int, at node: LogNode) {
        guard let view = node.log?.view(of: slice) else { return }
        let was = node.slices[slice].keeper.servingEpoch
        if node.slices[slice].keeper.apply(view) { node.slices[slice].write = 0 }
        if was > 0, node.slices[slice].keeper.servingEpoch == 0 {
            tell("n\(node.index) serves \(slice) no more")
            node.slices[slice].unanswered = nil
            node.slices[slice].waitingSince = nil
        }
    }

    private func hasLease(_ node: LogNode) -> Bool { (node.log?.leaseUntil).map { $0 > now } ?? false }

    private func say(_ word: SliceWord, _ slice: Int, from node: LogNode, toSlot slot: NodeSlot) {
        guard let receiver = node.log?.table.nodeGeneration(in: slot).node else { return }
        say(word, slice, from: node, to: receiver)
    }

    /// One turn of a node for a slice.
    func work(_ slice: Int, at node: LogNode) {
        while let view = node.log?.view(of: slice), let situation = situation(slice, at: node),
            let step = node.slices[slice].keeper.next(view, situation)
        {
            carryOut(step, slice, view, at: node)
        }
        serve(slice, at: node)
    }

    private func situation(_ slice: Int, at node: LogNode) -> SliceKeeper.Situation? {
        guard let applied = node.log?.appliedIndex else { return nil }
        let owners = node.log?.desired.owners(of: slice) ?? []
        let since = node.slices[slice].waitingSince
        return SliceKeeper.Situation(
            owners: SlotList(owners.compactMap { node.log?.table.slot(of: $0) }),
            hasLease: hasLease(node),
            hasUnanswered: node.slices[slice].unanswered != nil,
            isLate: since.map { now.milliseconds(since: $0) >= 100 } ?? false,
            appliedIndex: applied,
            reachable: SlotList(nodes.filter { isConnected($0, node) }.compactMap { node.log?.table.slot(of: $0.id) })
        )
    }

    private func carryOut(_ step: SliceKeeper.Step, _ slice: Int, _ view: SliceView, at node: LogNode) {
        switch step {
        case .open(let follower, let epoch):
            let watermark = node.slices[slice].keeper.watermark
            say(
                .offer(stream: follower.stream, epoch: epoch, watermark: watermark),
                slice,
                from: node,
                toSlot: follower.replica
            )
            if node.slices[slice].keeper.servingEpoch == 0, node.slices[slice].waitingSince == nil {
                node.slices[slice].waitingSince = now
            }
        case .close, .propose: break
        case .dismiss(let follower, let index):
            say(.dismissal(index: index), slice, from: node, toSlot: follower.replica)
        case .serve:
            node.slices[slice].waitingSince = nil
            tell("n\(node.index) serves \(slice) in epoch \(view.row.epoch), and has \(node.slices[slice].write)")
            noteStart(slice, view, node.log?.table.branches.all ?? [])
            // A node that takes over from a primary fenced in this fork also inherits that primary's writes.
            if let branch = node.log?.table.branches.all.last, view.row.revision > branch.sharedIndex + 1 {
                node.slices[slice].writtenAt = max(node.slices[slice].writtenAt, view.row.revision)
            }
        case .release(let nextPrimary, let epoch):
            tell("n\(node.index) lets go of \(slice) for epoch \(epoch)")
            say(.yours(epoch: epoch, writtenAt: node.slices[slice].writtenAt), slice, from: node, toSlot: nextPrimary)
        }
    }

    /// Submits the slices' pending proposals to the log.
    func propose(at node: LogNode) {
        for slice in 0..<sliceCount { node.proposals.note(node.slices[slice].keeper.proposal, of: slice, now: now) }
        guard let table = node.log?.table else { return }
        let entries = node.proposals.due(node.nodeGeneration, table, now: now)
        if entries.isEmpty { return }
        act(node) { log, now, effects in log.propose(entries, now: now, effects: &effects) }
    }

    // MARK: Clients

    private func serve(_ slice: Int, at node: LogNode) {
        guard let view = node.log?.view(of: slice), node.slices[slice].keeper.servingEpoch > 0, hasLease(node) else {
            return
        }
        if let position = node.slices[slice].unanswered {
            guard node.slices[slice].keeper.acknowledgedPosition(view) >= position else { return }
            node.slices[slice].unanswered = nil
            node.slices[slice].waitingSince = nil
            node.slices[slice].writtenAt = node.log?.appliedIndex ?? 0
        }
        answer(slice, at: node)
        guard view.isPrimary, chance(20) else { return }
        lastWrite[slice] += 1
        node.slices[slice].write = lastWrite[slice]
        node.slices[slice].keeper.write(UInt64(lastWrite[slice]))
        for follower in node.slices[slice].keeper.followers {
            say(.write(stream: follower.stream, lastWrite[slice]), slice, from: node, toSlot: follower.replica)
        }
        node.slices[slice].unanswered = node.slices[slice].keeper.watermark.position
        node.slices[slice].waitingSince = now
    }

    /// Replies to a client with the node's value.
    private func answer(_ slice: Int, at node: LogNode) {
        let write = node.slices[slice].write
        answers += 1
        let isOld = write == 0 ? seen[slice] > gone[slice] : write <= gone[slice] || write < seen[slice]
        if isOld, !isParted {
            fail("n\(node.index) shows write \(write) of slice \(slice) after \(seen[slice]), gone \(gone[slice])")
        }
        seen[slice] = max(seen[slice], write)
    }

    /// A node starts to serve. The first time after an empty start, all earlier writes count as lost for good.
    private func noteStart(_ slice: Int, _ view: SliceView, _ branches: [Branch]) {
        let index = view.row.emptyIndex
        let branch = branches.last { $0.sharedIndex < index }?.branchID ?? 0
        guard emptyStarts[slice].insert([branch, index]).inserted else { return }
        if seen[slice] > gone[slice] { losses += 1 }
        gone[slice] = lastWrite[slice]
    }

    // MARK: Messages

    func receive(_ word: SliceWord, _ slice: Int, from sender: NodeGeneration, at node: LogNode) {
        guard let view = node.log?.view(of: slice) else { return }
        func answer(_ word: SliceWord) { say(word, slice, from: node, to: sender.node) }
        switch word {
        case .offer(let stream, let epoch, let watermark):
            let slot = node.log?.table.slot(of: sender)
            switch node.slices[slice].keeper.offer(stream, of: epoch, by: sender, in: slot, at: watermark, view) {
            case .refused: answer(.refusal(stream: stream))
            case .equal: answer(.acknowledgement(stream: stream, position: watermark.position))
            case .lacking: answer(.request(stream: stream))
            }
        case .request(let stream):
            guard node.slices[slice].keeper.followers.contains(where: { $0.stream == stream }) else { return }
            answer(
                .content(
                    stream: stream,
                    watermark: node.slices[slice].keeper.watermark,
                    write: node.slices[slice].write
                )
            )
        case .content(let stream, let watermark, let write):
            guard node.slices[slice].keeper.follows(stream, of: sender, view) else {
                return answer(.refusal(stream: stream))
            }
            node.slices[slice].write = write
            node.slices[slice].keeper.complete(watermark)
            answer(.acknowledgement(stream: stream, position: watermark.position))
        case .write(let stream, let write):
            guard node.slices[slice].keeper.follows(stream, of: sender, view) else {
                return answer(.refusal(stream: stream))
            }
            // A write that arrives before the resync content is included in it.
            guard let position = node.slices[slice].keeper.take(UInt64(write)) else { return }
            node.slices[slice].write = write
            answer(.acknowledgement(stream: stream, position: position))
        case .acknowledgement(let stream, let position):
            guard let slot = node.log?.table.slot(of: sender) else { return }
            node.slices[slice].keeper.acknowledge(slot, stream: stream, position: position, view)
        case .refusal(let stream):
            guard let slot = node.log?.table.slot(of: sender.node) else { return }
            node.slices[slice].keeper.interrupt(slot, stream: stream)
        case .dismissal(let index): node.slices[slice].keeper.noteDismissal(index)
        case .yours(let epoch, let writtenAt):
            node.slices[slice].keeper.grant(epoch: epoch)
            node.slices[slice].writtenAt = max(node.slices[slice].writtenAt, writtenAt)
        }
    }

    /// Rejects a message from another fork of the log. Its stream must restart.
    func refuse(_ word: SliceWord, _ slice: Int, from sender: NodeGeneration, at node: LogNode) {
        switch word {
        case .offer(let stream, _, _), .content(let stream, _, _), .write(let stream, _):
            say(.refusal(stream: stream), slice, from: node, to: sender.node)
        case .refusal(let stream):
            guard let slot = node.log?.table.slot(of: sender.node) else { return }
            node.slices[slice].keeper.interrupt(slot, stream: stream)
        default: break
        }
    }

    // MARK: Invariants

    /// After two forks have merged, a value must not be older than what clients have seen in either.
    func judgeMerge() {
        guard isParted else { return }
        isParted = false
        for slice in 0..<sliceCount {
            guard let primary = nodes.first(where: { $0.slices[slice].keeper.servingEpoch > 0 && hasLease($0) }) else {
                continue
            }
            let write = primary.slices[slice].write
            gone[slice] = write == 0 ? lastWrite[slice] : 0
            if write != 0, write < seen[slice] { fail("write \(write) of slice \(slice) outlived \(seen[slice])") }
            seen[slice] = write
        }
    }

    func checkPrimaries() {
        if isParted { return }
        for slice in 0..<sliceCount {
            let serving = nodes.filter { node in
                node.log != nil && node.slices[slice].keeper.servingEpoch > 0 && hasLease(node)
            }
            if serving.count > 1 { fail("slice \(slice) is served by \(serving.map(\.index))") }
        }
    }

    /// Describes a difference from the desired placement; nil if there is none.
    func unrest() -> String? {
        for slice in 0..<sliceCount {
            guard let primary = nodes.first(where: { $0.slices[slice].keeper.servingEpoch > 0 && hasLease($0) }) else {
                return "nobody serves slice \(slice)"
            }
            guard let row = primary.log?.table[slice] else { return "n\(primary.index) is down" }
            let desired = primary.log?.desired.owners(of: slice) ?? []
            let slots = desired.compactMap { primary.log?.table.slot(of: $0) }
            if slots.count < desired.count || row.inSync != SlotSet(slots) || row.previous != nil {
                let previous = row.previous.map { ", and was not let go by \($0)" } ?? ""
                return "slice \(slice) has copies \(row.inSync.slots), not \(slots)\(previous)"
            }
            if row.primary != slots.first { return "slice \(slice) is held by \(String(describing: row.primary))" }
        }
        for node in nodes where node.log?.raft.isLeader == true {
            let voters = node.log?.raft.newestVoters ?? VoterLists([])
            let count = nodes.count < 3 ? 1 : nodes.count < 5 ? 3 : 5
            if voters.isJoint || voters.current.count != count { return "\(voters.all.count) nodes vote, not \(count)" }
        }
        let first = nodes[0].log?.table
        for node in nodes where node.log?.table != first { return "n\(node.index) has another table" }
        return nil
    }
}
