import ClusterCore
import DequeModule
import Reactor

/// Frames on their way to another node or a gateway, in blocks that are freed as they are sent.
///
/// One contiguous buffer would copy a backlog each time it doubled, and keep up to twice its size.
struct TransmitQueue: ~Copyable {
    /// The size of the blocks that small frames share once there is a backlog.
    static let blockBytes = 256 * 1024

    private final class Block {
        var bytes = TransmitBuffer(capacity: 0)
    }

    /// Oldest first. Usually there are none.
    private var full: Deque<Block> = []
    private var fullBytes = 0
    private var last = TransmitBuffer(capacity: 4096)

    var unsentBytes: Int { fullBytes &+ last.unsentBytes }
    var isEmpty: Bool { unsentBytes == 0 }

    @inline(__always)
    mutating func append(_ frame: UnsafeRawBufferPointer) {
        if last.buffer.count &+ frame.count > last.buffer.capacityBytes { makeRoom(frame.count) }
        last.buffer.append(frame)
    }

    /// Appends a small frame that `write` encodes.
    mutating func append(_ write: (inout ByteBuffer) -> Void) { write(&last.buffer) }

    @inline(never)
    private mutating func makeRoom(_ bytes: Int) {
        guard last.buffer.count + bytes > TransmitBuffer.idleBytesMax else { return }
        append(block: ByteBuffer(capacity: max(bytes, Self.blockBytes)))
    }

    /// Frees the memory beyond `bytes`, if all is sent.
    @inline(__always)
    mutating func trim(to bytes: Int) { if last.buffer.isEmpty { last.buffer.removeAll(shrinkingTo: bytes) } }

    /// Appends the whole frames from `start` on without copying them.
    mutating func append(block bytes: consuming ByteBuffer, from start: Int = 0) {
        if !last.isEmpty {
            let block = Block()
            swap(&block.bytes, &last)
            fullBytes += block.bytes.unsentBytes
            full.append(block)
        }
        last.buffer = bytes
        if start > 0 { last.consume(start, compacts: false) }
    }

    /// Sends as much as the kernel takes. `all` leaves frames behind only while the handshake of `encryption` is not
    /// complete.
    mutating func send(to descriptor: Int32, through encryption: EncryptedConnection?) -> Sent {
        while fullBytes > 0, let block = full.first {
            let before = block.bytes.unsentBytes
            let sent = Self.send(&block.bytes, descriptor, encryption)
            fullBytes -= before - block.bytes.unsentBytes
            guard block.bytes.isEmpty else { return sent }
            full.removeFirst()
            guard sent == .all else { return sent }
        }
        return Self.send(&last, descriptor, encryption)
    }

    @inline(__always)
    private static func send(
        _ bytes: inout TransmitBuffer,
        _ descriptor: Int32,
        _ encryption: EncryptedConnection?
    ) -> Sent {
        if let encryption { return encryption.send(descriptor, from: &bytes, compacts: false) }
        let sent = Socket.send(descriptor, from: &bytes, compacts: false)
        if case .all = sent { bytes.removeAll() }
        return sent
    }
}
