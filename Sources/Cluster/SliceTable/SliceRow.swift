import ClusterCore

/// Who has a slice, by the log.
package struct SliceRow: Hashable, Sendable {
    /// Index of the last entry that was current for the slice.
    package internal(set) var revision: UInt64 = 0
    /// Rises with every change of holder; 0: the slice has never had one.
    package internal(set) var epoch: UInt32 = 0
    /// The newest epoch that began with nothing: what a node has from before it is worthless.
    package internal(set) var emptyEpoch: UInt32 = 0
    /// Index of the entry with which that epoch began.
    package internal(set) var emptyIndex: UInt64 = 0
    /// The last end of a life that may have served the slice then, by number; 0 where there was none.
    package internal(set) var endNumber: UInt32 = 0
    /// Who is to serve. Where there are no copies, the slice waits for this node's next life, or for an empty start.
    package internal(set) var holder: NodeSlot?
    /// Who served before and may not have let go.
    package internal(set) var previous: NodeSlot?
    /// Whose end took the last copy.
    package internal(set) var lostSlot: NodeSlot = 0
    /// Index of the entry with which that was; 0: it never was.
    package internal(set) var lostIndex: UInt64 = 0
    /// Who has every acknowledged write, the holder included.
    package internal(set) var copies = CopySet()

    package init() {}

    /// Whether somebody who had applied the log up to an index knows the row.
    func isUnchanged(since knownIndex: UInt64, _ rules: SliceRules) -> Bool {
        revision <= knownIndex || !rules.checksRevision
    }

    /// The row's part of the table's digest; 0 for a row that no entry has changed.
    func digest(slice: Int) -> UInt64 {
        if revision == 0 { return 0 }
        let primaries = UInt64(holder ?? .max) << 16 | UInt64(previous ?? .max)
        var digest = KeyHash.mix(KeyHash.mix(revision << 16 ^ UInt64(slice)) ^ (UInt64(epoch) << 32 | primaries))
        for copy in copies { digest = KeyHash.mix(digest &+ UInt64(copy) &+ 1) }
        return digest
    }

    private mutating func hand(to next: NodeSlot, from last: NodeSlot? = nil) {
        holder = next
        previous = last
        epoch += 1
    }

    // MARK: What those who serve may change

    /// From the holder, or from who served before and has not let go. Where that one drops who was to take over, the
    /// hand over is called off.
    mutating func drop(_ copy: NodeSlot, by sender: NodeSlot) {
        guard copy != sender, copies.contains(copy) else { return }
        copies.remove(copy)
        if sender == holder {
            previous = nil
        } else if copy == holder {
            hand(to: sender)
        }
    }

    mutating func add(_ copy: NodeSlot, by sender: NodeSlot) {
        guard sender == holder, copies.insert(copy) else { return }
        previous = nil
    }

    mutating func transfer(to copy: NodeSlot, by sender: NodeSlot) {
        guard sender == holder, copy != sender, copies.contains(copy) else { return }
        hand(to: copy, from: sender)
    }

    mutating func settle(by sender: NodeSlot) {
        if sender == previous { previous = nil }
    }

    // MARK: What befalls it

    /// A life is over, or will be. Its slice goes back to who served before, since that one may be serving still; else
    /// to a copy.
    mutating func end(
        _ slot: NodeSlot,
        number: UInt32,
        heir: NodeSlot?,
        at index: UInt64,
        rules: SliceRules
    ) {
        if copies == CopySet([slot]) { (lostSlot, lostIndex) = (slot, index) }
        copies.remove(slot)
        if previous == slot {
            previous = nil
            endNumber = number
        }
        guard holder == slot else { return }
        endNumber = number
        if let previous, rules.returnsToPrevious {
            hand(to: previous)
        } else if let next = heir.flatMap({ copies.contains($0) ? $0 : nil }) ?? copies.first {
            hand(to: next)
        }
    }

    /// No copy is left: the owners begin with nothing.
    mutating func startEmpty(holder: NodeSlot, copies owners: CopySet, at index: UInt64) {
        copies = owners
        hand(to: holder)
        emptyEpoch = epoch
        emptyIndex = index
    }

    /// Newer writes were made elsewhere and are lost: whoever has a copy throws it away.
    mutating func empty(at index: UInt64) {
        guard !copies.isEmpty else { return }
        epoch += 1
        emptyEpoch = epoch
        emptyIndex = index
    }

    /// Nobody has the slice, and it waits for nobody.
    mutating func abandon() {
        (holder, previous, copies) = (nil, nil, CopySet())
    }

    /// No copy is left, and the node that had the last one has it still, in its next life.
    mutating func resume(_ slot: NodeSlot) {
        copies.insert(slot)
        hand(to: slot)
    }
}
