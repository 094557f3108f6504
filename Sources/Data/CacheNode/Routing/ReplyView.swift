import CacheStore
import ClusterCore
import PeerProtocol

/// A reply that borrows its bytes.
struct ReplyView {
    var head: ReplyHead
    var value: ItemValue

    var status: ReplyStatus { head.status }

    /// Whether it is an error that is not the client's fault.
    var isFailure: Bool { status == .unknown || status == .busy || status == .outOfMemory || status == .denied }

    init(_ head: ReplyHead, value: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: nil, count: 0)) {
        self.head = head
        self.value = ItemValue(value)
    }

    init(_ outcome: Outcome) {
        head = outcome.head
        value = outcome.value
    }
}

extension ResponseFrame {
    /// Whether the number of a `deferred` response can be the length of a value.
    var isValueSize: Bool { (1...UInt64(Frame.bodyBytesMax)).contains(head.number) }
}
