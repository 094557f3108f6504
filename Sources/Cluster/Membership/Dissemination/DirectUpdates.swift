import ClusterCore

/// Sends updates directly to every member, and repeats them until they are acknowledged.
///
/// Small clusters spread all updates this way, and large ones only a node's departure.
struct DirectUpdates: Sendable {
    /// The updates that one member has not acknowledged yet.
    private struct Outbox: Sendable {
        let receiver: NodeID
        /// The members whose records have changed, each once. The first `inFlight` of them went out under `sequence`.
        var ids: [NodeID] = []
        var inFlight = 0
        var sequence: UInt32 = 0
        var tries = 0
        var next: Instant

        /// Queues a member whose record changed. An update about it that is in flight no longer counts.
        mutating func add(_ id: NodeID, now: Instant) {
            if let index = ids.firstIndex(of: id) {
                ids.remove(at: index)
                if index < inFlight { (inFlight, sequence) = (0, 0) }
            }
            ids.append(id)
            next = now
            tries = 0
        }
    }

    private let triesMax: Int
    private let retryMilliseconds: UInt64
    private let entryBytesMax: Int
    /// Sorted by receiver. None is empty, and each receiver is a member.
    private var outboxes: [Outbox] = []
    private var abandoned: UInt64 = 0

    init(_ configuration: MembershipConfiguration) {
        triesMax = configuration.updateTriesMax
        retryMilliseconds = configuration.updateRetryMilliseconds
        entryBytesMax = configuration.entryBytesMax
    }

    /// Whether all updates are acknowledged or abandoned.
    var isEmpty: Bool { outboxes.isEmpty }

    var longestOutbox: Int { outboxes.reduce(0) { max($0, $1.ids.count) } }

    var nextDeadline: Instant { outboxes.reduce(.distantFuture) { min($0, $1.next) } }

    func isForMembers(of view: MemberView) -> Bool { outboxes.allSatisfy { view[$0.receiver]?.isTombstone == false } }

    func report(to statistics: inout MembershipStatistics) {
        statistics.updatesAbandoned = abandoned
    }

    /// Queues a member's record for all living members. `flush` sends it.
    mutating func add(_ id: NodeID, includingDown: Bool, view: MemberView, now: Instant) {
        for member in view.table.peers.indices {
            let record = view[member]
            guard record.isLiving || (includingDown && record.liveness == .down && !record.isTombstone) else {
                continue
            }
            let index = outboxes.partitionPoint { $0.receiver < record.id }
            if index == outboxes.count || outboxes[index].receiver != record.id {
                outboxes.insert(Outbox(receiver: record.id, next: now), at: index)
            }
            outboxes[index].add(id, now: now)
        }
    }

    /// Drops the updates for a member that has restarted, is down or has departed.
    mutating func note(_ change: MemberChange) {
        guard change.isRestart || !change.new.isLiving, let index = index(of: change.new.id) else { return }
        outboxes.remove(at: index)
    }

    /// Sends the updates that are new, or due for a retry.
    mutating func flush(
        view: MemberView,
        now: Instant,
        using numbers: inout NumberSource,
        output: inout MembershipOutput
    ) {
        guard nextDeadline <= now else { return }
        // The hashes in pings repair what is abandoned.
        let (before, triesMax) = (outboxes.count, triesMax)
        outboxes.removeAll { $0.next <= now && $0.tries >= triesMax }
        abandoned &+= UInt64(before - outboxes.count)
        for index in outboxes.indices where outboxes[index].next <= now {
            var outbox = outboxes[index]
            guard let receiver = view[outbox.receiver] else {
                preconditionFailure("\(outbox.receiver) has an outbox, but is no member")
            }
            var batch = EntryBatch(bytesMax: entryBytesMax)
            outbox.inFlight = 0
            for id in outbox.ids {
                guard batch.add(entries(about: id, view: view, now: now)) else { break }
                outbox.inFlight += 1
            }
            outbox.tries += 1
            outbox.sequence = numbers.nextSequence()
            outbox.next = now.advanced(byMilliseconds: retryMilliseconds)
            outboxes[index] = outbox
            output.send(.update(sequence: outbox.sequence), to: receiver, entries: batch.entries)
        }
    }

    mutating func receiveAcknowledgement(_ sequence: UInt32, from id: NodeID) {
        guard sequence != 0, let index = index(of: id), outboxes[index].sequence == sequence else { return }
        let rest = Array(outboxes[index].ids.dropFirst(outboxes[index].inFlight))
        if rest.isEmpty {
            outboxes.remove(at: index)
        } else {
            // The records that did not fit are due at once.
            outboxes[index] = Outbox(receiver: id, ids: rest, next: Instant(nanoseconds: 0))
        }
    }

    private func index(of receiver: NodeID) -> Int? {
        let index = outboxes.partitionPoint { $0.receiver < receiver }
        return index < outboxes.count && outboxes[index].receiver == receiver ? index : nil
    }

    /// A member's record and the suspicions against it.
    private func entries(about id: NodeID, view: MemberView, now: Instant) -> [GossipEntry] {
        if id == view.own.id { return [view.ownEntry] }
        guard let peer = view.table[id] else { return [] }
        let accusations = (peer.suspicion?.accusers ?? []).map { GossipEntry.accusation(of: peer.record, by: $0) }
        return [view.entry(for: peer, now: now)] + accusations
    }
}
