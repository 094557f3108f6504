import MemcacheProtocol

/// Parsed requests of several clients, one from each, that are executed as a batch.
///
/// A client with one request in flight would have batches of one key, whose cache misses could not overlap.
struct GatheredRequests: ~Copyable {
    private let batch = KeyBatch()
    /// The session of each request.
    private let sessions = UnsafeMutablePointer<Unmanaged<ClientSession>>.allocate(capacity: BatchKey.countMax)
    private(set) var count = 0

    deinit {
        sessions.deallocate()
    }

    @inline(__always)
    var keys: UnsafeMutablePointer<BatchKey> { batch.keys }

    @inline(__always)
    func session(at index: Int) -> Unmanaged<ClientSession> { sessions[index] }

    /// Adds a client's input if it is exactly one complete single-key request, the client has no earlier request
    /// pending, and the batch has room.
    @inline(__always)
    mutating func add(_ bytes: UnsafeRawBufferPointer, _ session: ClientSession) -> Bool {
        let storage = session.storage
        guard count < BatchKey.countMax, session.isAtRest else { return false }
        // What is not taken is parsed again by `receive`, so the parser must not have seen it.
        var parser = storage.pointee.state.parser
        guard case .request(let request, let length) = parser.next(bytes), length == bytes.count,
            request.keyCount <= 1, let verb = request.command.verb
        else { return false }
        storage.pointee.state.parser = parser
        batch.enter(request, verb, bytes, tenant: storage.pointee.state.tenant, offset: 0, length: length, at: count)
        sessions[count] = .passUnretained(session)
        count &+= 1
        return true
    }

    /// Empties it. Keys and sessions can be read until the next `add`.
    @inline(__always)
    mutating func removeAll() { count = 0 }
}
