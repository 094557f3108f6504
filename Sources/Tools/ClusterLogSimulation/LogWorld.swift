package import ClusterCore
import ClusterLog
import Raft
import SimulationSupport
package import SliceTable

/// Simulates nodes with the cluster log in virtual time, and clients that write to one-item slices. Messages are lost
/// and delayed, nodes crash, pause and are cut off, and healthy nodes are fenced. The seed determines the run.
///
/// Invariants: no two nodes serve a slice, no client sees an older write than one that any client has seen, and after
/// the faults every node serves what the ring assigns.
package final class LogWorld {
    private enum Event {
        case message(ClusterLogMessage, from: NodeGeneration, to: Int, run: Int)
        case word(SliceWord, slice: Int, branch: UInt64, from: NodeGeneration, to: Int, run: Int)
        case diskDone(Int, number: Int)
        case start(Int)
        case turn
        case fault
    }

    let sliceCount = 6
    let ownerCount: Int
    var random: Xoshiro256
    var configuration = ClusterLogConfiguration()
    var nodes: [LogNode] = []
    private var queue = EventQueue<Instant, Event>()
    package private(set) var now = Instant(nanoseconds: 1_000_000_000)
    /// The first thing that went wrong.
    package private(set) var harm: String?
    /// Receives the run's log lines, if set.
    private let onLine: ((String) -> Void)?
    /// The partition as a bit mask: nodes reach each other only if their bits are equal.
    var side: UInt16 = 0
    /// Whether faults are over, or never began.
    package var isHealed = false
    /// When the last message between two nodes arrives, to keep messages in order.
    private var arrivals: [Int: Instant] = [:]

    let hasSplits: Bool
    let lossPercent: Int
    let diskMicroseconds: UInt64

    // What clients know, for each slice.
    var lastWrite: [Int]
    /// The newest write that a client has seen.
    var seen: [Int]
    /// Writes up to this one are gone with the last replica.
    var gone: [Int]
    /// The log entries at which each slice started empty, by fork and index.
    var emptyStarts: [Set<[UInt64]>]
    /// Whether the log has forked. Consistency across forks is not guaranteed.
    var isParted = false
    /// How often a slice that a client had written began empty.
    package internal(set) var losses = 0
    var answers = 0

    /// Parameters that are nil are drawn from the seed.
    package init(
        seed: UInt64,
        nodeCount: Int? = nil,
        ownerCount: Int? = nil,
        lossPercent: Int? = nil,
        branches: Bool = false,
        splits: Bool = true,
        rules: SliceRules = .all,
        onLine: ((String) -> Void)? = nil
    ) {
        self.onLine = onLine
        hasSplits = splits
        random = Xoshiro256(seed: seed)
        let count = nodeCount ?? Int.random(in: 3...7, using: &random)
        self.ownerCount = ownerCount ?? Int.random(in: 2...3, using: &random)
        self.lossPercent = lossPercent ?? [0, 0, 5, 20].randomElement(using: &random) ?? 0
        diskMicroseconds = [200, 5000, 40_000].randomElement(using: &random) ?? 0
        lastWrite = Array(repeating: 0, count: sliceCount)
        seen = lastWrite
        gone = lastWrite
        emptyStarts = Array(repeating: [], count: sliceCount)
        configuration.snapshotBytes = Int.random(in: 200...5000, using: &random)
        configuration.raft.messageBytesMax = 2000
        configuration.sliceCount = sliceCount
        configuration.assignmentsMax = sliceCount
        configuration.rules = rules
        configuration.branchMilliseconds = branches ? 3000 : nil
        configuration.raft.retainedEntriesMax = Int.random(in: 0...20, using: &random)
        let founders = (0..<max(1, count - 1)).map { NodeID(high: 0, low: UInt64($0 + 1)) }
        let settings = ClusterSettings(
            replicas: UInt8(self.ownerCount - 1),
            partitionCode: 0,
            fenceDelayMilliseconds: ClusterSettings.defaultFenceDelayMilliseconds
        )
        let founding = ClusterLog.founding(founders, configuration, start: (.newest, settings, 0))
        for index in 0..<count {
            let isVoter = founding.snapshot.voters.contains(NodeID(high: 0, low: UInt64(index + 1)))
            nodes.append(LogNode(index: index, disk: isVoter ? founding : StoredLog(), configuration))
        }
        for index in nodes.indices { start(index) }
        queue.schedule(.turn, at: now)
        queue.schedule(.fault, at: now.advanced(byMilliseconds: 2000))
    }

    /// Draws a setup from the seed: a cluster that needs a quorum, a pair in which nodes fail, or one in which both
    /// sides of a partition keep serving.
    package static func drawn(from seed: UInt64, onLine: ((String) -> Void)? = nil) -> LogWorld {
        switch seed % 3 {
        case 0: LogWorld(seed: seed, onLine: onLine)
        case 1:
            LogWorld(
                seed: seed,
                nodeCount: 2,
                ownerCount: 2,
                lossPercent: 0,
                branches: true,
                splits: false,
                onLine: onLine
            )
        default: LogWorld(seed: seed, branches: true, onLine: onLine)
        }
    }

    func tell(_ line: @autoclosure () -> String) {
        if let onLine { onLine("\(now.nanoseconds / 1_000_000) ms \(line())") }
    }

    func fail(_ text: String) {
        tell(text)
        harm = harm ?? text
    }

    func chance(_ percent: Int) -> Bool { Int.random(in: 0..<100, using: &random) < percent }

    // MARK: Running

    /// Runs for that long, or until the first violation.
    package func run(milliseconds: UInt64) {
        let end = now.advanced(byMilliseconds: milliseconds)
        while harm == nil {
            var next = queue.nextTime ?? .distantFuture
            var due: LogNode?
            for node in nodes {
                guard let deadline = node.log?.nextDeadline else { continue }
                let time = max(deadline, node.pausedUntil)
                if time < next {
                    next = time
                    due = node
                }
            }
            guard next <= end else { break }
            now = max(now, next)
            if let due {
                // A new log, or a new generation, has things to do at once.
                let before = (due.beginnings, due.generation)
                act(due) { log, now, effects in log.advance(to: now, effects: &effects) }
                if let deadline = due.log?.nextDeadline, deadline <= now, before == (due.beginnings, due.generation) {
                    fail("n\(due.index) leaves work behind")
                }
            } else if let event = queue.next() {
                handle(event.kind)
            }
        }
        if harm == nil { now = end }
    }

    /// Runs until all is in the desired placement.
    ///
    /// - Returns: the violation or the remaining difference; nil on success.
    package func settle(milliseconds: UInt64) -> String? {
        let end = now.advanced(byMilliseconds: milliseconds)
        while harm == nil {
            let unrest = unrest()
            if unrest != nil, now >= end { for node in nodes { describe(node) } }
            if unrest == nil || now >= end { return unrest }
            run(milliseconds: 20)
        }
        return harm
    }

    private func describe(_ node: LogNode) {
        tell(
            "n\(node.index), life \(node.generation), branches \(node.log?.table.branches.all.map(\.sharedIndex) ?? [])"
                + " up to \(node.log?.appliedIndex ?? 0); voters \(node.log?.appliedVoters.all.map(\.low) ?? [])"
                + ", leader \(node.log?.raft.leader?.low ?? 0), lasting \(node.log?.table.activeGenerations.count ?? 0)"
                + ", term \(node.log?.raft.term ?? 0), last \(node.log?.raft.last.index ?? 0), arrival \(node.log?.arrival?.contact?.low ?? 0)"
        )
    }

    /// Injects faults for that long, heals them, and waits until the cluster has settled.
    ///
    /// - Returns: what went wrong; nil where nothing did.
    package func runFaults(milliseconds: UInt64 = 20_000) -> String? {
        run(milliseconds: milliseconds)
        heal()
        if let trouble = settle(milliseconds: 15_000) { return trouble }
        judgeMerge()
        run(milliseconds: 1000)
        return harm
    }

    /// Whether every slice is served.
    package var isServed: Bool {
        (0..<sliceCount).allSatisfy { slice in
            nodes.contains { $0.log != nil && $0.slices[slice].keeper.servingEpoch > 0 }
        }
    }

    private func handle(_ event: Event) {
        switch event {
        case .message(let message, let sender, let to, let run):
            let node = nodes[to]
            guard node.run == run else { return }
            if node.pausedUntil > now { return queue.schedule(event, at: node.pausedUntil) }
            node.heard[sender.node] = now
            act(node) { log, now, effects in log.receive(message, from: sender, now: now, effects: &effects) }
        case .word(let word, let slice, let branch, let sender, let to, let run):
            let node = nodes[to]
            guard node.run == run else { return }
            if node.pausedUntil > now { return queue.schedule(event, at: node.pausedUntil) }
            node.heard[sender.node] = now
            if node.log?.table.branches.branchID == branch {
                receive(word, slice, from: sender, at: node)
            } else {
                refuse(word, slice, from: sender, at: node)
            }
        case .diskDone(let index, let number):
            let node = nodes[index]
            guard node.writeNumber == number, let write = node.write else { return }
            if node.pausedUntil > now { return queue.schedule(event, at: node.pausedUntil) }
            node.write = nil
            node.disk.apply(write)
            act(node) { log, now, effects in log.stored(now: now, effects: &effects) }
        case .start(let index): if nodes[index].log == nil { start(index) }
        case .turn:
            for node in nodes where node.log != nil && node.pausedUntil <= now {
                tellMembers(to: node)
                for slice in 0..<sliceCount { work(slice, at: node) }
                propose(at: node)
            }
            checkPrimaries()
            queue.schedule(.turn, at: now.advanced(byMilliseconds: 7))
        case .fault:
            guard !isHealed else { return }
            causeFault()
            queue.schedule(.fault, at: now.advanced(byMilliseconds: UInt64.random(in: 50...2500, using: &random)))
        }
    }

    /// Calls a node's log, verifies it, and carries out its effects.
    func act(_ node: LogNode, _ work: (inout ClusterLog, Instant, inout [ClusterLogEffect]) -> Void) {
        var effects: [ClusterLogEffect] = []
        guard node.log != nil else { return }
        work(&node.log!, now, &effects)
        do {
            try node.log?.verify()
        } catch {
            fail("LOG INVARIANT: n\(node.index) breaks \(error.invariants)")
        }
        let beginnings = node.beginnings
        // The remaining effects of a log that has been replaced are dropped.
        for effect in effects where node.beginnings == beginnings {
            switch effect {
            case .send(let message, let receiver):
                var buffer = ByteBuffer()
                message.encode(into: &buffer)
                var read = try? ClusterLogMessage(decoding: buffer.bytes)
                read?.stamp = message.stamp?.encoded.withUnsafeBytes { try? LogStamp(decoding: $0) }
                guard read == message else {
                    fail("not read as it was written: \(message)")
                    return
                }
                send(from: node, to: receiver) { to, run in
                    .message(message, from: node.nodeGeneration, to: to, run: run)
                }
            case .store(let write):
                precondition(node.write == nil, "two writes at once")
                node.write = write
                node.writeNumber += 1
                let delay = UInt64.random(in: 50...(isHealed ? 2000 : diskMicroseconds), using: &random)
                queue.schedule(
                    .diskDone(node.index, number: node.writeNumber),
                    at: now.advanced(byNanoseconds: delay * 1000)
                )
            case .news(let news):
                for slice in news.concernsAll ? Array(0..<sliceCount) : news.slices { applyRow(slice, at: node) }
            case .ended:
                tell("n\(node.index) learns that its life \(node.generation) has ended")
                for slice in 0..<sliceCount { applyRow(slice, at: node) }
                node.generation += 1
                node.log?.beginNextGeneration(generation: node.generation, now: now)
            case .separate: separate(node)
            case .leave(let logSwitch): leave(node, logSwitch)
            case .confirmed: preconditionFailure("nobody has asked for a confirmation")
            case .weigh(let other, let index):
                let written = node.slices.count { $0.writtenAt > index }
                act(node) { $0.weigh(against: other, after: index, written: written, now: $1, effects: &$2) }
            case .recover: fail("n\(node.index) discards all items, although no disk was lost")
            }
        }
    }

    private func leave(_ node: LogNode, _ logSwitch: LogSwitch) {
        if logSwitch.cause == .fork { fail("n\(node.index) sees a forked log, although no disk was restored") }
        var arrival = Arrival(contact: logSwitch.contact, branch: logSwitch.branch, emptied: nil)
        switch logSwitch.writes {
        case nil: break
        case .nothing: arrival.emptied = []
        case .all: arrival.emptied = [0..<sliceCount]
        case .after(let index):
            arrival.emptied = (0..<sliceCount).filter { node.slices[$0].writtenAt > index }.map { $0..<($0 + 1) }
            arrival.lost = node.log?.table.losses(after: index) { isThere($0, for: node) } ?? BranchLosses()
        }
        tell("n\(node.index) leaves its branch; written there: \(arrival.emptied ?? []), lost: \(arrival.lost)")
        // Discard the old fork's data, whose epochs mean nothing in the new log.
        if arrival.emptied != nil { node.slices = Array(repeating: ModelSlice(), count: sliceCount) }
        begin(node, StoredLog(), arrival)
    }

    /// Sends a message, if the network lets it.
    private func send(
        from: LogNode,
        to receiver: NodeID,
        isReliable: Bool = false,
        _ event: (Int, Int) -> Event
    ) {
        guard let to = nodes.first(where: { $0.id == receiver }), to !== from, isConnected(from, to) else { return }
        let isLost = !isHealed && chance(lossPercent)
        if isLost, !isReliable { return }
        let delay = UInt64.random(in: 50...(isLost || !isHealed && chance(3) ? 100_000 : 1000), using: &random)
        let pair = from.index * nodes.count + to.index
        let arrival = max(arrivals[pair] ?? now, now.advanced(byNanoseconds: delay * 1000))
        arrivals[pair] = arrival
        queue.schedule(event(to.index, to.run), at: arrival)
    }

    /// Sends a message about a slice. A connection loses nothing before it breaks.
    func say(_ word: SliceWord, _ slice: Int, from node: LogNode, to receiver: NodeID) {
        let branch = node.log?.table.branches.branchID ?? 0
        send(from: node, to: receiver, isReliable: true) { to, run in
            .word(word, slice: slice, branch: branch, from: node.nodeGeneration, to: to, run: run)
        }
    }

    /// Whether messages pass between the two nodes.
    func isConnected(_ first: LogNode, _ second: LogNode) -> Bool {
        first.log != nil && second.log != nil && (side >> first.index) & 1 == (side >> second.index) & 1
    }

    /// Breaks the connections: messages in flight are lost, and streams restart.
    private func interrupt(_ first: LogNode, _ second: LogNode) {
        for (node, other) in [(first, second), (second, first)] {
            for slice in 0..<sliceCount { node.slices[slice].keeper.noteBreak(of: other.id, now: now) }
            guard let slot = node.log?.table.slot(of: other.id) else { continue }
            for slice in 0..<sliceCount { node.slices[slice].keeper.interrupt(slot) }
        }
    }

    // MARK: Nodes and faults

    func start(_ index: Int) {
        let node = nodes[index]
        node.generation += 1
        node.awaySince = nil
        tell("n\(index) starts, life \(node.generation)")
        begin(node, node.disk, nil)
    }

    /// Starts the node's log, or replaces it.
    private func begin(_ node: LogNode, _ stored: StoredLog, _ arrival: Arrival?) {
        node.beginnings += 1
        node.disk = stored
        node.write = nil
        node.writeNumber += 1
        let seed = random.next()
        do throws(MalformedBytes) {
            node.log = try ClusterLog(
                nodeGeneration: node.nodeGeneration,
                stored: stored,
                arrival: arrival,
                configuration: configuration,
                now: now,
                randomSeed: seed
            )
        } catch {
            fail("n\(node.index) cannot read its disk")
        }
        tellMembers(to: node)
        for slice in 0..<sliceCount { applyRow(slice, at: node) }
    }

    /// Forks the log to continue without a quorum.
    private func separate(_ node: LogNode) {
        let doubtful = (0..<sliceCount).filter { slice in
            (node.log?.view(of: slice)).map { view in
                node.slices[slice].keeper.isDoubtful(view, after: 50) { node.heard[$0] ?? Instant(nanoseconds: 0) }
            } ?? false
        }
        tell("n\(node.index) begins a branch; in doubt: \(doubtful)")
        guard let stored = node.log?.separated(emptied: doubtful.map { $0..<($0 + 1) }, now: now) else { return }
        begin(node, stored, nil)
    }

    private func isThere(_ nodeGeneration: NodeGeneration, for node: LogNode) -> Bool {
        nodes.contains { $0.nodeGeneration == nodeGeneration && ($0 === node || isConnected($0, node)) }
    }

    package func crash(_ index: Int, milliseconds: UInt64?) {
        let node = nodes[index]
        guard node.log != nil else { return }
        tell("n\(index) crashes")
        node.log = nil
        node.write = nil
        node.run += 1
        node.awaySince = now
        node.slices = Array(repeating: ModelSlice(), count: sliceCount)
        node.proposals = ProposalBook(configuration)
        for other in nodes where other !== node { interrupt(node, other) }
        if let milliseconds { queue.schedule(.start(index), at: now.advanced(byMilliseconds: milliseconds)) }
    }

    package func pause(_ index: Int, milliseconds: UInt64) {
        // Queued messages are scheduled for the pause's end. Moving that would let later ones overtake them.
        guard nodes[index].pausedUntil <= now else { return }
        tell("n\(index) stands still for \(milliseconds) ms")
        nodes[index].pausedUntil = now.advanced(byMilliseconds: milliseconds)
    }

    func split(_ side: UInt16) {
        tell("split \(String(side, radix: 2))")
        self.side = side
        // Both sides may serve, and see each other's writes when the partition has healed.
        if side != 0, configuration.branchMilliseconds != nil { isParted = true }
        for (index, node) in nodes.enumerated() {
            for other in nodes[..<index] where !isConnected(node, other) { interrupt(node, other) }
        }
        let count = nodes.count { (side >> $0.index) & 1 == 1 }
        let isSmaller = count * 2 < nodes.count ? 1 as UInt16 : 0
        for node in nodes where node.log != nil {
            let isAway = side != 0 && (side >> node.index) & 1 == isSmaller
            node.awaySince = isAway ? node.awaySince ?? now : nil
        }
    }

    private func causeFault() {
        let index = Int.random(in: nodes.indices, using: &random)
        switch Int.random(in: 0..<10, using: &random) {
        case 0, 1: crash(index, milliseconds: UInt64.random(in: 10...6000, using: &random))
        case 2:
            for _ in 0..<2 {
                let other = Int.random(in: nodes.indices, using: &random)
                crash(other, milliseconds: UInt64.random(in: 10...3000, using: &random))
            }
        case 3, 4: pause(index, milliseconds: UInt64.random(in: 50...3000, using: &random))
        case 5, 6:
            guard hasSplits else { return crash(index, milliseconds: UInt64.random(in: 10...9000, using: &random)) }
            split(UInt16.random(in: 0..<(1 << UInt16(nodes.count)), using: &random))
        case 7: split(0)
        case 8: act(nodes[index]) { log, now, effects in log.handOffLead(now: now, effects: &effects) }
        default:
            // Fences a healthy node.
            let other = nodes[Int.random(in: nodes.indices, using: &random)].nodeGeneration
            act(nodes[index]) { log, now, effects in
                log.propose([.end(other, isOver: false, reassignments: [])], now: now, effects: &effects)
            }
        }
    }

    /// Ends all faults but the pauses that have begun.
    package func heal() {
        tell("all faults end")
        isHealed = true
        split(0)
        for node in nodes where node.log == nil { start(node.index) }
    }

    // MARK: Gossip

    /// Models gossip, which has no consensus: it arrives late, and at different times at each node.
    private func tellMembers(to node: LogNode) {
        func isAway(_ other: LogNode, milliseconds: UInt64) -> Bool {
            other.awaySince.map { now.milliseconds(since: $0) >= milliseconds } ?? false
        }
        let members = nodes.map { other in
            LogMember(nodeGeneration: other.nodeGeneration, isDown: isAway(other, milliseconds: 2500))
        }
        let owners = nodes.filter { !isAway($0, milliseconds: 2500 + UInt64(node.index) * 10) }
        let width = min(ownerCount, owners.count)
        var places: [UInt16] = []
        for slice in 0..<sliceCount {
            for offset in 0..<width { places.append(UInt16((slice + offset) % owners.count)) }
        }
        let desired = DesiredOwners(owners: owners.map(\.nodeGeneration), width: width, places: places)
        if node.log?.members != members || node.log?.desired != desired {
            node.log?.update(members: members, desired: desired, now: now)
        }
    }
}
