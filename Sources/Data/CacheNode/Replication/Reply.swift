import CacheStore
package import PeerProtocol

/// An answer that owns its bytes.
package struct Reply: Sendable {
    package var head: ReplyHead
    /// Nil where it is empty, as it is for most writes: references to an empty array are counted as well.
    private let bytes: [UInt8]?

    var valueBytes: Int { bytes?.count ?? 0 }

    func withValue<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        bytes?.withUnsafeBytes(body) ?? body(UnsafeRawBufferPointer(start: nil, count: 0))
    }

    init(_ head: ReplyHead, value: ItemValue? = nil) {
        self.head = head
        bytes = value.flatMap { $0.count > 0 ? $0.array : nil }
    }
}
