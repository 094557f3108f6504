// What all simulators share: the queue that orders their events in virtual time.
//
// A run must repeat from its seed, so the order is total: by time, then by the order of scheduling. Everything is
// inlinable, because a simulator passes each of its events through here.

public import HeapModule

/// Events in the order of their time, and of their scheduling where that is equal.
public struct EventQueue<Time: Comparable, Kind> {
    /// A heap element. Events are stored separately, because moving one would retain and release all its references.
    @usableFromInline
    struct Entry: Comparable {
        @usableFromInline let time: Time
        @usableFromInline let number: UInt64
        /// An index of `kinds`.
        @usableFromInline let slot: Int

        @inlinable
        init(time: Time, number: UInt64, slot: Int) {
            self.time = time
            self.number = number
            self.slot = slot
        }

        @inlinable
        static func == (left: Entry, right: Entry) -> Bool { left.number == right.number }

        @inlinable
        static func < (left: Entry, right: Entry) -> Bool {
            left.time != right.time ? left.time < right.time : left.number < right.number
        }
    }

    @usableFromInline var entries = Heap<Entry>()
    @usableFromInline var kinds: [Kind?] = []
    @usableFromInline var freeSlots: [Int] = []
    @usableFromInline var scheduledCount: UInt64 = 0

    @inlinable
    public init() {}

    /// The time of the event that `next()` would return; nil if the queue is empty.
    @inlinable
    public var nextTime: Time? { entries.min?.time }

    @inlinable
    public var isEmpty: Bool { entries.isEmpty }

    /// Adds an event behind those that already have the same time.
    @inlinable
    public mutating func schedule(_ kind: Kind, at time: Time) {
        scheduledCount += 1
        let slot = freeSlots.popLast() ?? kinds.count
        if slot == kinds.count { kinds.append(kind) } else { kinds[slot] = kind }
        entries.insert(Entry(time: time, number: scheduledCount, slot: slot))
    }

    /// Removes and returns the earliest event; nil if the queue is empty.
    @inlinable
    public mutating func next() -> (time: Time, kind: Kind)? {
        guard let entry = entries.popMin(), let kind = kinds[entry.slot].take() else { return nil }
        freeSlots.append(entry.slot)
        return (entry.time, kind)
    }
}
