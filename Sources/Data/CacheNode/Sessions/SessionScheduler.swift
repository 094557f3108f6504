import ClusterCore

/// Keeps track of which sessions the shell must look at and which wait for room, and lends them buffers.
struct SessionScheduler: ~Copyable {
    /// Sessions that have new output, or input that can be taken again; the shell empties it after each turn.
    private(set) var touched: [ClientSession] = []
    /// Sessions that wait because too many requests are under way.
    private var starved: [ClientSession] = []
    /// Buffers that are lent to active sessions.
    var buffers: BufferPool

    init(_ limits: BufferLimits = BufferLimits()) {
        buffers = BufferPool(keptBytesMax: limits.idleBytes)
    }

    /// Lends a session a buffer for its replies.
    mutating func equip(_ session: ClientSession) {
        buffers.equip(&session.storage.pointee.replies.output.buffer)
    }

    /// Takes back the room that a session's output no longer needs.
    @inline(__always)
    mutating func reclaim(_ session: ClientSession) {
        let storage = session.storage
        let (count, room) = (
            storage.pointee.replies.output.buffer.count, storage.pointee.replies.output.buffer.capacityBytes
        )
        if storage.pointee.replies.output.isEmpty {
            if room > 0 { buffers.reclaim(&storage.pointee.replies.output.buffer) }
        } else if room > 4 * count + BufferPool.bufferBytes {
            storage.pointee.replies.output.buffer.shrink(to: count)
        }
    }

    /// Suspends the session until a pending request of any session has ended.
    mutating func starve(_ session: ClientSession) {
        session.waitsForRequest = true
        starved.append(session)
    }

    mutating func resumeStarved() {
        while let waiting = starved.popLast() { resume(waiting) }
    }

    /// Has the shell look at a session: there may be output, or input that can be taken now.
    mutating func resume(_ session: ClientSession) {
        if session.waitsForRequest {
            session.waitsForRequest = false
            session.wantsResume = true
        }
        guard !session.storage.pointee.isListed else { return }
        session.storage.pointee.isListed = true
        touched.append(session)
    }

    /// The sessions that the shell must look at; each is listed once.
    mutating func takeTouched() -> [ClientSession] {
        guard !touched.isEmpty else { return [] }
        for session in touched { session.storage.pointee.isListed = false }
        defer { touched = [] }
        return touched
    }

    /// Takes the first of the sessions that the shell must look at; nil where there is none.
    @inline(__always)
    mutating func takeNextTouched() -> ClientSession? {
        guard let session = touched.popLast() else { return nil }
        session.storage.pointee.isListed = false
        return session
    }
}
