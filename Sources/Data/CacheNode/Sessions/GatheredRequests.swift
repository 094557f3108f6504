import MemcacheProtocol

/// Requests of several clients, one of each, between their parsing and their execution.
///
/// With one request in flight a client's own batch is one key, and every line of memory would be waited for.
struct GatheredRequests: ~Copyable {
    private let batch = KeyBatch()
    /// Whose each is.
    private let sessions = UnsafeMutablePointer<Unmanaged<ClientSession>>.allocate(capacity: BatchKey.countMax)
    private(set) var count = 0

    deinit {
        sessions.deallocate()
    }

    @inline(__always)
    var keys: UnsafeMutablePointer<BatchKey> { batch.keys }

    @inline(__always)
    func session(at index: Int) -> Unmanaged<ClientSession> { sessions[index] }

    /// Takes what a client sent if that is one whole request about one key, with nothing of the client's before it, and if
    /// there is room.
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
