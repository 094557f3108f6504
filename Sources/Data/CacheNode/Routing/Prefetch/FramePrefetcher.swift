import CacheStore
import ClusterCore
import PeerProtocol

/// Overlaps the cache misses of the frames that have come from another node.
struct FramePrefetcher<Delegate: RouterDelegate & ~Copyable>: ~Copyable {
    /// The state that a response or acknowledgement refers to. Hundreds of requests have displaced it from CPU caches.
    private enum Answered {
        case request(OpenRequests<Delegate>.Pending)
        case slice(Int)
    }

    private let shards: LocalShards?
    private let prefetcher: BatchPrefetcher
    private var expected = ExpectedRequests()

    init(_ shards: LocalShards?) {
        self.shards = shards
        prefetcher = BatchPrefetcher(shards)
    }

    /// Prefetches the memory that up to one batch of another node's frames will need. Malformed or truncated frames are
    /// left for the code that processes them.
    ///
    /// - Returns: the number of bytes examined. Call it again once those are consumed.
    mutating func expect(
        _ frames: UnsafeRawBufferPointer,
        _ requests: borrowing OpenRequests<Delegate>,
        _ routes: borrowing RouteTable
    ) -> Int {
        let countMax = ExpectedRequests.Expected.countMax
        return withUnsafeTemporaryAllocation(of: Answered.self, capacity: countMax) { answers in
            var answerCount = 0
            var rest = frames
            expected.removeAll()
            while expected.count &+ answerCount < countMax, let (kind, body, consumed) = try? Frame.next(in: rest) {
                rest = UnsafeRawBufferPointer(rebasing: rest[consumed...])
                if let answered = expectAnswer(kind, body, requests) {
                    answers.initializeElement(at: answerCount, to: answered)
                    answerCount &+= 1
                } else if let shards {
                    expected.append(kind, body, shards)
                }
            }
            let count = expected.count
            if count > 0, count &+ answerCount > 1 { prefetcher.prefetch(expected.keys, count, routes) }
            for answered in answers[..<answerCount] { prefetchParts(of: answered) }
            return frames.count - rest.count
        }
    }

    /// See `ExpectedRequests.take`.
    @inline(__always)
    mutating func take(_ body: UnsafeRawBufferPointer) -> UnsafeMutablePointer<ExpectedRequests.Expected>? {
        expected.take(body)
    }

    /// Prefetches the state that a response or acknowledgement refers to; nil for other frames.
    @inline(__always)
    private func expectAnswer(
        _ kind: Frame.Kind,
        _ body: UnsafeRawBufferPointer,
        _ requests: borrowing OpenRequests<Delegate>
    ) -> Answered? {
        if kind == .response, let id = try? ResponseFrame.id(in: body), let request = requests[id] {
            Prefetch.read(whole: request)
            return .request(request)
        }
        guard kind == .acknowledgement, let slice = try? AcknowledgementFrame(body).slice else { return nil }
        shards?.withShard(of: slice) { $0.prefetchSlice(slice, isWrite: true) }
        return .slice(slice)
    }

    /// Prefetches what that state points to. Best called some time after `expectAnswer`.
    @inline(__always)
    private func prefetchParts(of answered: Answered) {
        switch answered {
        case .request(let request):
            if let frame = request.pointee.frame.baseAddress {
                Prefetch.read(frame)
                Prefetch.read(frame + 64)
            }
            if !request.pointee.isDetached { Delegate.prefetch(request.pointee.tag) }
        case .slice(let slice): shards?.withShard(of: slice) { $0.prefetchStreams(slice) }
        }
    }
}
