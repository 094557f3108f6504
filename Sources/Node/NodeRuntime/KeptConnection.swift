import CacheNode
package import ClusterCore

/// A client connection on its way to the next process. It has no request in flight, so none runs twice.
package struct KeptConnection: Sendable {
    package var descriptor: Int32
    var isLocal: Bool
    /// When the client last sent something. The monotonic clock is the same for both processes.
    var activeAt: Instant
    var session: SessionState
    /// Received and not consumed.
    var input: [UInt8]
    /// Replies that the kernel has not taken.
    var output: [UInt8]
}

extension KeptConnection {
    /// Other releases read this, so fields may only be appended.
    package func append(to buffer: inout ByteBuffer) {
        buffer.append(isLocal ? 1 : 0 as UInt8)
        buffer.appendInteger(activeAt.nanoseconds)
        buffer.appendBlock { session.append(to: &$0) }
        buffer.appendBlock { $0.append(input) }
        buffer.appendBlock { $0.append(output) }
    }

    package init(_ reader: inout ByteReader, descriptor: Int32, itemBytesMax: Int) throws(MalformedBytes) {
        self.descriptor = descriptor
        isLocal = try reader.integer(UInt8.self) != 0
        activeAt = Instant(nanoseconds: try reader.integer())
        var state = ByteReader(try reader.block())
        session = try SessionState(&state, itemBytesMax: itemBytesMax)
        input = Array(try reader.block())
        output = Array(try reader.block())
        if input.isEmpty { session.noteInputEmpty() }
    }
}
