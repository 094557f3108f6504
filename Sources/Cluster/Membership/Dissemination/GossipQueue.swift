import ClusterCore

/// Spreads updates in a large cluster: each round sends the least transmitted ones to a few random members.
struct GossipQueue: Sendable {
    /// A queued update: a member's record, or a suspicion of it.
    struct Item: Sendable {
        var id: NodeID
        /// Nil if the update is the record. A suspicion is sent on its own: attaching everything known about the suspect
        /// would add a hundred bytes to every transmission of each confirmation.
        var accuser: NodeID?
        /// How many transmissions remain.
        var transmits: Int
        /// When the update was queued.
        var since: Instant
    }

    /// One more datagram is sent for each this many queued updates.
    private static let itemsPerDatagram = 32
    /// A datagram's overhead: the headers of UDP and IPv4, its own, and the sequence number.
    private static let packetBytes = 28 + GossipDatagram.headerBytes + 4

    @Boxed private var configuration: MembershipConfiguration
    /// At most one for each id and accuser.
    private(set) var items: [Item] = []
    /// The time of the next round. It matters only while there are items.
    private var nextRound = Instant.distantFuture
    /// Limits the outgoing bytes.
    private var pace: RateLimit
    /// False from when the queue grows very long until it is empty, so that a mass change spreads without delay.
    private var isPaced = true
    /// The membership hash, and since when it has had that value.
    private var hash: (value: UInt64, since: Instant)
    private var heldBack: UInt64 = 0

    init(_ configuration: MembershipConfiguration, now: Instant) {
        _configuration = Boxed(configuration)
        pace = RateLimit(perSecond: configuration.gossipBytesPerSecond, burst: configuration.gossipBytesBurst, now: now)
        hash = (0, now)
    }

    var nextDeadline: Instant { items.isEmpty ? .distantFuture : nextRound }

    func report(to statistics: inout MembershipStatistics) { statistics.gossipHeldBack = heldBack }

    /// Queues a member's record or, with an accuser, a suspicion of it. It replaces the updates that it makes obsolete.
    mutating func add(_ id: NodeID, accuser: NodeID?, view: MemberView, now: Instant) {
        // A tombstone may have been evicted as soon as it was added.
        guard id == view.own.id || view.knows(id) else { return }
        let rounds = (log10Thousandths(view.table.memberCount + 2) + 999) / 1000
        let transmits = max(configuration.gossipTransmitsMin, 4 * Int(rounds))
        let accusers = view.table[id]?.suspicion?.accusers ?? []
        // Further confirmations would not shorten the suspicion timeout.
        if let accuser, !accusers.prefix(configuration.suspicionConfirmations + 1).contains(accuser) { return }
        items.removeAll { item in
            guard item.id == id else { return false }
            return item.accuser == accuser || item.accuser.map { !accusers.contains($0) } ?? false
        }
        if items.isEmpty {
            nextRound = now.advanced(byMilliseconds: 1)
            isPaced = true
        }
        items.append(Item(id: id, accuser: accuser, transmits: transmits, since: now))
    }

    /// Drops the updates about the members that match.
    mutating func drop(where isObsolete: (NodeID) -> Bool) { items.removeAll { isObsolete($0.id) } }

    mutating func noteOwnHash(_ value: UInt64, now: Instant) {
        if value != hash.value { hash = (value, now) }
    }

    /// Records that another member has the same hash. If the hash has not changed for ten rounds, all members have the
    /// old updates, so those are dropped. After a mass start, they would keep every member sending for a minute.
    mutating func noteAgreement(now: Instant) {
        let wait = 10 * configuration.gossipIntervalMilliseconds
        guard !items.isEmpty, now.milliseconds(since: hash.since) >= wait else { return }
        items.removeAll { now.milliseconds(since: $0.since) >= wait }
    }

    /// Sends a round if one is due.
    mutating func advance(
        to now: Instant,
        view: MemberView,
        using numbers: inout NumberSource,
        output: inout MembershipOutput
    ) {
        guard !items.isEmpty, nextRound <= now else { return }
        nextRound = now.advanced(byMilliseconds: configuration.gossipIntervalMilliseconds)
        // Fresh updates go first. Ties are broken by id, so that nothing depends on how the sort treats equals.
        items.sort {
            if $0.transmits != $1.transmits { return $0.transmits > $1.transmits }
            if $0.id != $1.id { return $0.id < $1.id }
            guard let mine = $0.accuser, let theirs = $1.accuser else { return $0.accuser == nil && $1.accuser != nil }
            return mine < theirs
        }
        var receivers = view.randomLivingOthers(configuration.gossipFanout, using: &numbers).map { view[$0] }
        if receivers.isEmpty { items.removeAll() }
        // One datagram usually suffices. More are sent if many members change at once, as when all start.
        let datagrams = min(configuration.gossipDatagramsMax, 1 + items.count / Self.itemsPerDatagram)
        if items.count > min(configuration.pacedGossipItemsMax, view.table.memberCount / 3) { isPaced = false }
        var next = 0
        for _ in 0..<datagrams where next < items.count {
            var batch = EntryBatch(bytesMax: configuration.entryBytesMax)
            var end = next
            while end < items.count, batch.add(entries(of: items[end], view: view, now: now)) { end += 1 }
            if isPaced {
                let cost = UInt64(Self.packetBytes + batch.bytes)
                let count = min(receivers.count, Int(pace.refill(now) / cost))
                if count < receivers.count { heldBack &+= 1 }
                receivers.removeLast(receivers.count - count)
                if count == 0 { break }
                pace.take(UInt64(count) * cost)
            }
            for index in next..<end { items[index].transmits -= receivers.count }
            next = end
            if !batch.entries.isEmpty { output.gossip(batch.entries, to: receivers) }
        }
        items.removeAll { $0.transmits <= 0 }
    }

    /// The entries for a queued update; none if it is obsolete.
    private func entries(of item: Item, view: MemberView, now: Instant) -> [GossipEntry] {
        if item.id == view.own.id { return [view.ownEntry] }
        guard let peer = view.table[item.id] else { return [] }
        guard let accuser = item.accuser else { return [view.entry(for: peer, now: now)] }
        guard peer.suspicion?.accusers.contains(accuser) == true else { return [] }
        return [.accusation(of: peer.record, by: accuser)]
    }
}
