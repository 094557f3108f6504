package import ClusterCore
import Glibc
import Reactor
import TLS

/// How a server is reached.
package enum ServerPlace: Hashable, Sendable, CustomStringConvertible {
    /// `127.0.0.1:11211`.
    case open(Endpoint)
    /// `tls:127.0.0.1:11214`; any certificate will do.
    case secured(Endpoint)
    /// The path of a unix socket.
    case local(String)

    package init?(_ text: String) {
        if text.hasPrefix("/") {
            self = .local(text)
        } else if text.hasPrefix("tls:"), let endpoint = Endpoint(text.dropFirst(4)) {
            self = .secured(endpoint)
        } else if let endpoint = Endpoint(text) {
            self = .open(endpoint)
        } else {
            return nil
        }
    }

    package var description: String {
        switch self {
        case .open(let endpoint): "\(endpoint)"
        case .secured(let endpoint): "tls:\(endpoint)"
        case .local(let path): path
        }
    }

    /// Connects, and waits until that is done.
    func connect() throws(SystemError) -> Int32 {
        switch self {
        case .local(let path): return try LocalListener.connect(to: path)
        case .open(let endpoint), .secured(let endpoint):
            let descriptor = try Socket.connect(to: endpoint)
            guard Self.isReady(descriptor, POLLOUT) else { throw SystemError(.connect(endpoint), ETIMEDOUT) }
            try Socket.connectResult(descriptor, to: endpoint)
            try Socket.setNoDelay(descriptor)
            return descriptor
        }
    }

    /// Waits ten seconds at most.
    static func isReady(_ descriptor: Int32, _ events: Int32) -> Bool {
        var wait = pollfd(fd: descriptor, events: Int16(events), revents: 0)
        return poll(&wait, 1, 10_000) == 1
    }
}

/// The TLS state of a connection, with its pending output and decrypted input.
final class SecuredPipe {
    private let connection: TLSConnection
    private var output = TransmitBuffer(capacity: 4096)
    private var room = ByteBuffer(capacity: 4096)
    var input = ByteBuffer(capacity: 4096)

    /// Connects; returns when the handshake is done.
    init(_ context: TLSContext, _ descriptor: Int32) throws(LoadError) {
        guard let connection = TLSConnection(context) else { throw LoadError("out of memory for TLS") }
        self.connection = connection
        connection.greet()
        while true {
            guard case .all = connection.send(descriptor, from: &output) else {
                throw LoadError("cannot send over TLS")
            }
            if connection.isEstablished { return }
            guard ServerPlace.isReady(descriptor, POLLIN) else { throw LoadError("the TLS handshake timed out") }
            switch receive(descriptor, max: 32 * 1024) {
            case .bytes, .wouldBlock: break
            case .closed, .failed: throw LoadError("the server does not accept TLS")
            }
        }
    }

    /// Appends to `input`.
    func receive(_ descriptor: Int32, max: Int) -> Received {
        connection.receive(descriptor, through: &room, into: &input, max: max)
    }

    /// Sends, or keeps what the kernel does not take; false where the connection is broken.
    func send(_ descriptor: Int32, _ bytes: UnsafeRawBufferPointer) -> Bool {
        output.buffer.append(bytes)
        return flush(descriptor)
    }

    func flush(_ descriptor: Int32) -> Bool {
        if case .failed = connection.send(descriptor, from: &output) { return false }
        return true
    }

    /// Whether the kernel has not taken everything.
    var isBlocked: Bool { connection.hasOutput || !output.isEmpty }
}
