import ClusterCore
import DequeModule
import PeerProtocol

/// What became of writes that other nodes asked for.
///
/// Where an answer is lost with its connection or its holder, the write is asked for again, and must not take effect twice:
/// others may have written in between. So the holder notes what it did, and its copies do the same, since one of them may
/// be the next holder. What is not found was never carried out, unless it is older than all that is still known. A read
/// that named a winner is noted too, or nobody would make the value.
struct RequestMemory: Sendable {
    /// Nobody asks again for so long, in milliseconds.
    static let keptMilliseconds: UInt64 = 10_000

    struct Entry: Sendable {
        var slice: Int
        var request: CarriedOut
        var at: Instant
    }

    private let entriesMax: Int
    private var entries: Deque<Entry> = []
    /// Everything after this is known.
    private(set) var knownSince = Instant(nanoseconds: 0)

    init(entriesMax: Int) {
        self.entriesMax = entriesMax
    }

    mutating func note(_ entry: Entry) {
        while let first = entries.first,
            entries.count >= entriesMax || entry.at.milliseconds(since: first.at) >= Self.keptMilliseconds
        {
            knownSince = max(knownSince, first.at)
            entries.removeFirst()
        }
        entries.append(entry)
    }

    func find(_ ticket: UInt64, slice: Int) -> CarriedOut? {
        entries.last { $0.request.ticket == ticket && $0.slice == slice }?.request
    }

    /// The slice's content is another node's from now on, and so is what became of requests.
    mutating func forget(slice: Int) { entries.removeAll { $0.slice == slice } }

    /// What is known of a slice, oldest first.
    func entries(of slice: Int) -> [Entry] { entries.filter { $0.slice == slice } }
}
