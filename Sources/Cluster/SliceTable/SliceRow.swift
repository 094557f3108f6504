import ClusterCore

/// A slice's primary and in-sync replicas, as recorded in the log.
package struct SliceRow: Hashable, Sendable {
    /// Index of the last entry that was current for the slice.
    package internal(set) var revision: UInt64 = 0
    /// Rises with every change of primary; 0: the slice has never had one.
    package internal(set) var epoch: UInt32 = 0
    /// The epoch of the last empty start. Items from earlier epochs are invalid.
    package internal(set) var emptyEpoch: UInt32 = 0
    /// Index of the entry with which that epoch began.
    package internal(set) var emptyIndex: UInt64 = 0
    /// The number of the last end of a generation that may have been serving the slice; 0 if there was none.
    package internal(set) var endNumber: UInt32 = 0
    /// The primary. Without in-sync replicas, the slice waits for this node's next generation, or for an empty start.
    package internal(set) var primary: NodeSlot?
    /// The previous primary, which may not have released the slice yet.
    package internal(set) var previous: NodeSlot?
    /// The node whose end left the slice without a replica.
    package internal(set) var lostSlot: NodeSlot = 0
    /// The index of the entry that recorded that end; 0 if it never happened.
    package internal(set) var lostIndex: UInt64 = 0
    /// Who has every acknowledged write, the primary included.
    package internal(set) var inSync = SlotSet()

    package init() {}

    /// Whether a sender that had applied the log up to `knownIndex` saw the current row.
    func isUnchanged(since knownIndex: UInt64, _ rules: SliceRules) -> Bool {
        revision <= knownIndex || !rules.checksRevision
    }

    /// The row's part of the table's digest; 0 for a row that no entry has changed.
    func digest(slice: Int) -> UInt64 {
        if revision == 0 { return 0 }
        let primaries = UInt64(primary ?? .max) << 16 | UInt64(previous ?? .max)
        var digest = KeyHash.mix(KeyHash.mix(revision << 16 ^ UInt64(slice)) ^ (UInt64(epoch) << 32 | primaries))
        for replica in inSync { digest = KeyHash.mix(digest &+ UInt64(replica) &+ 1) }
        return digest
    }

    private mutating func hand(to next: NodeSlot, from last: NodeSlot? = nil) {
        primary = next
        previous = last
        epoch += 1
    }

    // MARK: Changes by primaries

    /// Removes a replica for the primary, or for the previous one if that has not released the slice. If the previous
    /// primary drops the next one, the handoff is cancelled.
    mutating func drop(_ replica: NodeSlot, by sender: NodeSlot) {
        guard replica != sender, inSync.contains(replica) else { return }
        inSync.remove(replica)
        if sender == primary {
            previous = nil
        } else if replica == primary {
            hand(to: sender)
        }
    }

    mutating func add(_ replica: NodeSlot, by sender: NodeSlot) {
        guard sender == primary, inSync.insert(replica) else { return }
        previous = nil
    }

    mutating func transfer(to replica: NodeSlot, by sender: NodeSlot) {
        guard sender == primary, replica != sender, inSync.contains(replica) else { return }
        hand(to: replica, from: sender)
    }

    mutating func settle(by sender: NodeSlot) {
        if sender == previous { previous = nil }
    }

    // MARK: Failures and recovery

    /// Removes an ended generation. If it was the primary, the slice returns to the previous primary, which may still
    /// be serving, or else goes to a replica.
    mutating func end(
        _ slot: NodeSlot,
        number: UInt32,
        nextPrimary: NodeSlot?,
        at index: UInt64,
        rules: SliceRules
    ) {
        if inSync == SlotSet([slot]) { (lostSlot, lostIndex) = (slot, index) }
        inSync.remove(slot)
        if previous == slot {
            previous = nil
            endNumber = number
        }
        guard primary == slot else { return }
        endNumber = number
        if let previous, rules.returnsToPrevious {
            hand(to: previous)
        } else if let next = nextPrimary.flatMap({ inSync.contains($0) ? $0 : nil }) ?? inSync.first {
            hand(to: next)
        }
    }

    /// No replica is left: the owners begin with nothing.
    mutating func startEmpty(primary: NodeSlot, inSync owners: SlotSet, at index: UInt64) {
        inSync = owners
        hand(to: primary)
        emptyEpoch = epoch
        emptyIndex = index
    }

    /// Makes all replicas discard their items, because newer writes in another branch are lost. A slice without replicas
    /// stops waiting for the node that still has its items.
    mutating func empty(at index: UInt64) {
        guard !inSync.isEmpty else { return abandon() }
        epoch += 1
        emptyEpoch = epoch
        emptyIndex = index
    }

    /// Leaves the slice unassigned, without waiting for any node to return.
    mutating func abandon() {
        (primary, previous, inSync) = (nil, nil, SlotSet())
    }

    /// Returns a slice without replicas to the next generation of the node that still has its items.
    mutating func resume(_ slot: NodeSlot) {
        inSync.insert(slot)
        hand(to: slot)
    }
}
