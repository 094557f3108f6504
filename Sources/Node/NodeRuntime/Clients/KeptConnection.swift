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
    /// The tenant of the listener that accepted it; 0 is none.
    package var listenerTenant: UInt32 { session.listenerTenant }

    /// The `activeAt` of an encoded connection.
    package static func activeAt(of state: [UInt8]) -> Instant? {
        try? state.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            _ = try reader.integer(UInt8.self)
            return Instant(nanoseconds: try reader.integer())
        }
    }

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

/// The client connections of the previous process.
package struct InheritedConnections: Sendable {
    /// Up to this many connections can be restored quickly enough while the clients are paused.
    package static let promptCountMax = 1024

    var prompt: [KeptConnection]
    /// Decodes the others, which is left until after the pause. Call it once.
    var deferred: (@Sendable () -> [KeptConnection])?

    package init(_ prompt: [KeptConnection] = [], deferred: (@Sendable () -> [KeptConnection])? = nil) {
        (self.prompt, self.deferred) = (prompt, deferred)
    }
}

/// What a thread or a process leaves of its clients in a hot restart.
package struct KeptClients: Sendable {
    package var connections: [KeptConnection] = []
    /// The epoll descriptors that watch them. Closing one takes time for each connection.
    package var eventLoops: [Int32] = []
}
