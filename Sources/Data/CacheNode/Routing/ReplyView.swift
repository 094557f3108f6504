import CacheStore
import ClusterCore
import PeerProtocol

/// The result of a request, as its client is to get it. It borrows the bytes of the value.
struct ReplyView {
    var head: ReplyHead
    var value: ItemValue

    var status: ReplyStatus { head.status }

    @inline(__always)
    var decoded: PeerReply { PeerReply(head) }

    /// Whether it is an error that is not the client's fault.
    var isFailure: Bool { status == .unknown || status == .busy || status == .outOfMemory || status == .denied }

    init(_ head: ReplyHead, value: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: nil, count: 0)) {
        self.head = head
        self.value = ItemValue(value)
    }

    @inline(__always)
    init(reply: PeerReply) { self.init(reply.head) }

    init(_ outcome: Outcome) {
        head = outcome.head
        value = outcome.value
    }
}
