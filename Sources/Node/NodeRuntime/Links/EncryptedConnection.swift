import ClusterCore
import Encryption
import Reactor

/// A connection between nodes that share a cluster key: what is read and written is encrypted on the way.
final class EncryptedConnection {
    /// How much of a buffer is encrypted before it is written: about a third, from two to eight records.
    ///
    /// Larger pieces save system calls, but a blocked connection keeps one piece in addition to the buffer.
    static func pieceBytes(of bufferBytes: Int) -> Int {
        min(max(bufferBytes / 3 / LinkEncryptor.recordBytesMax + 1, 2), 8) * LinkEncryptor.recordBytesMax
    }

    private var encryptor: LinkEncryptor
    /// Cached, because reading it from the encryptor copies the encryptor.
    private var isEstablished = false
    /// Received bytes that are not a whole record yet.
    private var input = ByteBuffer(capacity: 4096)
    /// Encrypted bytes that have not been sent yet.
    private var output = TransmitBuffer(capacity: 4096)

    /// A connection of which nothing was read so far.
    init(_ encryptor: LinkEncryptor) {
        self.encryptor = encryptor
        output.buffer.append(encryptor.greeting)
    }

    /// Continues a connection that another thread opened.
    init(_ handed: Handed) {
        encryptor = handed.encryptor
        input.append(handed.input)
        output.buffer.append(handed.output)
    }

    /// A connection on its way to another thread.
    struct Handed: Sendable {
        fileprivate var encryptor: LinkEncryptor
        fileprivate var input: [UInt8]
        fileprivate var output: [UInt8]
    }

    func handOff() -> Handed { Handed(encryptor: encryptor, input: input.array(), output: output.array()) }

    /// The cluster key that the peer last proved to have; nil before the handshake is done.
    var keyID: ClusterKeyID? { encryptor.keyID }

    /// See `LinkEncryptor.gatewayKey`.
    var gatewayKey: ClusterKey? { encryptor.gatewayKey }

    /// Adopts a new keyring. Any resulting message to the peer goes out with the next `send`.
    func adopt(_ ring: KeyRing) { encryptor.adopt(ring, into: &output.buffer) }

    /// Bytes that are encrypted and that the kernel has not taken.
    var unsentBytes: Int { output.unsentBytes }

    /// Frees the memory beyond `bytes` of each buffer that is empty.
    func trim(to bytes: Int) {
        if input.isEmpty { input.removeAll(shrinkingTo: bytes) }
        if output.buffer.isEmpty { output.buffer.removeAll(shrinkingTo: bytes) }
    }

    /// Reads at most `max` bytes and decrypts what is complete into `plain`. Throws where the other side is no member.
    func receive(
        _ descriptor: Int32,
        into plain: inout ByteBuffer,
        max: Int
    ) throws(LinkEncryptionError) -> Received {
        let received = Socket.receive(descriptor, into: &input, max: max)
        if case .bytes = received {
            try encryptor.decrypt(&input, into: &plain, answer: &output.buffer)
            if input.isEmpty { input.removeAll(shrinkingTo: 256 * 1024) }
        }
        return received
    }

    /// The same through the shared buffer `room`, so this connection keeps at most an incomplete record.
    func receive(
        _ descriptor: Int32,
        through room: inout ByteBuffer,
        into plain: inout ByteBuffer,
        max: Int
    ) throws(LinkEncryptionError) -> Received {
        room.removeAll()
        _ = room.reserve(max + 2 * LinkEncryptor.recordBytesMax)
        room.append(input.bytes)
        let received = Socket.receive(descriptor, into: &room, max: max)
        guard case .bytes = received else { return received }
        try encryptor.decrypt(&room, into: &plain, answer: &output.buffer)
        input.removeAll()
        input.append(room.bytes)
        return received
    }

    /// Encrypts and writes what waits in `plain`, once the handshake is done. What the kernel has no room for stays there,
    /// apart from one piece. `all`: the kernel has taken everything that could be sent so far.
    func send(_ descriptor: Int32, from plain: inout TransmitBuffer, compacts: Bool = true) -> Sent {
        if !isEstablished { isEstablished = encryptor.isEstablished }
        let waiting = plain.unsent.prefix(isEstablished ? .max : 0)
        let pieceBytes = Self.pieceBytes(of: plain.buffer.count)
        var taken = 0
        var sent = Sent.all
        repeat {
            if output.isEmpty {
                let piece = UnsafeRawBufferPointer(rebasing: waiting.dropFirst(taken).prefix(pieceBytes))
                encryptor.encrypt(piece, into: &output.buffer)
                taken += piece.count
            }
            sent = Socket.send(descriptor, from: &output)
        } while sent == .all && taken < waiting.count
        if taken == plain.unsentBytes { plain.removeAll() } else { plain.consume(taken, compacts: compacts) }
        if sent == .all { output.removeAll() }
        return sent
    }
}
