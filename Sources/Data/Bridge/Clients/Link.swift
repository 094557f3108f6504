import ClusterCore
import DequeModule

/// One client's connection to the target. Requests and replies pass unchanged.
///
/// Quiet requests may or may not have a reply, so replies are not counted. To learn that all earlier requests have ended, the
/// link sends a `version` as a barrier and removes the reply to it.
final class Link {
    /// What a `version` in flight stands for.
    private enum Version {
        case fromClient
        /// A barrier. The client gets these bytes in place of its reply.
        case barrier(reply: [UInt8])
        /// A barrier after which replies are discarded, up to the next one.
        case mute
    }

    private let upstream: Upstream
    private let server: ServerConnection
    private let context: BridgeContext
    private var versions: Deque<Version> = []
    /// Whether a request was sent after the last `version`.
    private var needsBarrier = false
    private var isMuted = false
    private var hasTimedOut = false
    /// The bytes of the current reply that are still to come.
    private var remainingBytes = 0
    /// When the server last sent something, or the link stopped being idle.
    private var lastProgress: Instant
    /// When the first request since the last reply was sent.
    private var unansweredSince: Instant?

    init(to upstream: Upstream, isBinary: Bool, context: BridgeContext, onEvent: @escaping () -> Void) {
        self.upstream = upstream
        self.context = context
        lastProgress = context.now.instant
        server = upstream.borrow(isBinary: isBinary)
        server.onEvent = onEvent
    }

    /// Whether every request is known to have ended.
    var isIdle: Bool { !needsBarrier && versions.isEmpty && remainingBytes == 0 }
    var isCongested: Bool { server.connection.isCongested || versions.count >= Limits.pipelineDepth }
    var hasEnded: Bool { server.connection.ending != nil || hasTimedOut }

    func forward(_ request: Bytes, isVersion: Bool) {
        noteSend()
        server.connection.write { $0.append(request) }
        needsBarrier = !isVersion
        if isVersion { versions.append(.fromClient) }
    }

    /// Gives the client a reply of the bridge's own, after those to its earlier requests.
    func insert(reply: [UInt8]) { send(.barrier(reply: reply)) }

    /// Deletes a key in order with the client's requests, without a reply to the client.
    func deleteSilently(_ key: [UInt8]) {
        send(.mute)
        server.send(.delete(key))
        insert(reply: [])
    }

    /// Makes the link idle as soon as the server has caught up.
    func drain() {
        if needsBarrier { insert(reply: []) }
    }

    /// Lets a slow server see that the client has left, so that Henge treats its writes as abandoned.
    func passOnClose() {
        if context.hasElapsed(Limits.tick, since: unansweredSince) { server.connection.halfClose() }
    }

    func checkDeadline() {
        guard server.connection.wantsInput, !isIdle else {
            lastProgress = context.now.instant
            return
        }
        if context.hasElapsed(Limits.reply, since: lastProgress), !versions.isEmpty { hasTimedOut = true }
        if context.hasElapsed(Limits.probe, since: lastProgress), versions.isEmpty {
            // The deadline must not have passed already if the bridge itself was paused.
            lastProgress = context.now.instant
            insert(reply: [])
        }
    }

    func release() {
        if isIdle { upstream.giveBack(server) } else { upstream.abandon(server, hasMoves: false) }
    }

    /// Passes on the replies that have arrived. Values are streamed.
    func relay(to client: Connection) {
        let input = server.input
        var (start, end) = (0, 0)
        func pass() {
            if end > start, !isMuted { client.write { $0.append(input.part(from: start, count: end - start)) } }
        }
        while end < input.count {
            if remainingBytes == 0 {
                guard let head = nextHead(input.part(from: end)) else { break }
                if head.kind == .value { context.counts.hits += 1 }
                remainingBytes = head.totalBytes
                switch head.kind == .version ? versions.popFirst() : nil {
                case nil, .fromClient: break
                case .mute:
                    pass()
                    isMuted = true
                case .barrier(let reply):
                    pass()
                    client.write { $0.append(reply) }
                    (start, isMuted) = (end + head.totalBytes, false)
                }
            }
            let count = min(remainingBytes, input.count - end)
            end += count
            remainingBytes -= count
        }
        if end > 0 {
            pass()
            server.connection.consume(end)
            lastProgress = context.now.instant
            unansweredSince = versions.isEmpty ? nil : lastProgress
        }
        if server.connection.setReading(!client.isCongested) { context.counts.pausedReads += 1 }
    }

    /// The reply to a `version` counts only once it is complete.
    private func nextHead(_ bytes: Bytes) -> ReplyHead? {
        do {
            guard let head = try ReplyHead(bytes, isBinary: server.isBinary) else { return nil }
            return head.kind == .version && bytes.count < head.totalBytes ? nil : head
        } catch {
            server.connection.close()
            return nil
        }
    }

    private func send(_ version: Version) {
        noteSend()
        server.send(.version)
        versions.append(version)
        needsBarrier = false
    }

    private func noteSend() {
        guard unansweredSince == nil else { return }
        unansweredSince = context.now.instant
        if isIdle { lastProgress = context.now.instant }
    }
}
