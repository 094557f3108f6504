import ClusterCore
import PeerProtocol

/// Requests of another node that were decoded and hashed ahead of their execution, to prefetch what they need.
struct ExpectedRequests: ~Copyable {
    /// The details of a request are the address of its frame's body. They are 0 for a stream entry, which is only prefetched.
    typealias Expected = RoutedRequest<Int>

    let keys = UnsafeMutablePointer<Expected>.allocate(capacity: Expected.countMax)
    private(set) var count = 0
    /// The index of the first request that was not taken yet.
    private var next = 0

    deinit {
        keys.deallocate()
    }

    mutating func removeAll() {
        count = 0
        next = 0
    }

    /// Adds a request, which is kept for `take`, or a stored item; other frames are ignored. There must be room.
    @inline(__always)
    mutating func append(_ kind: Frame.Kind, _ body: UnsafeRawBufferPointer, _ shards: LocalShards) {
        guard let frame = Self.request(kind, body) else { return }
        let entry = keys + count
        let address = kind == .request ? Int(bitPattern: body.baseAddress) : 0
        entry.initialize(to: Expected(frame, isPlainRead: frame.verb == .get, address))
        entry.pointee.shard = Int32(truncatingIfNeeded: shards.index(of: Int(entry.pointee.slice)))
        count &+= 1
    }

    /// The request in a frame's body, if it is the next of those that are expected: it is read and hashed already.
    mutating func take(_ body: UnsafeRawBufferPointer) -> UnsafeMutablePointer<Expected>? {
        var index = next
        while index < count, keys[index].details == 0 { index &+= 1 }
        guard index < count, keys[index].details == Int(bitPattern: body.baseAddress) else { return nil }
        next = index &+ 1
        return keys + index
    }

    /// The request about one key that a frame is, or that needs the same memory.
    @inline(__always)
    private static func request(_ kind: Frame.Kind, _ body: UnsafeRawBufferPointer) -> RequestFrame? {
        if kind == .request, let frame = try? RequestFrame(body), frame.verb != .flush, frame.verb != .list {
            return frame
        }
        guard kind == .entry, let entry = try? EntryFrame(body), case .stored = entry.kind else { return nil }
        var reader = ByteReader(entry.payload)
        return (try? WireItem(&reader)).map { RequestFrame(id: 0, epoch: 0, verb: .set, key: $0.key) }
    }
}
