import ClusterCore

/// Fetches a joining node's first state from a member, part by part, with retries and redirects.
struct JoinPull: Sendable {
    private struct Request: Sendable {
        var peer: NodeID
        var endpoint: Endpoint
        var nonce: UInt32
        /// How often the pull has been redirected.
        var redirects: Int
        var deadline: Instant
        var tries = 1
        /// One bit for each part that has arrived.
        var received: UInt64 = 0
        var entries: [GossipEntry] = []

        func send(output: inout MembershipOutput) {
            output.send(.pull(nonce: nonce, hash: 0, sums: []), to: endpoint, target: peer)
        }
    }

    private static let triesMax = 4

    @Boxed private var configuration: MembershipConfiguration
    private var request: Request?

    init(_ configuration: MembershipConfiguration) {
        _configuration = Boxed(configuration)
    }

    /// The member that is being asked; nil if no pull is open.
    var peer: NodeID? { request?.peer }
    var isOpen: Bool { request != nil }
    var nextDeadline: Instant { request?.deadline ?? .distantFuture }

    /// Asks a member for the state. It replaces an open pull.
    mutating func begin(
        from peer: NodeID,
        at endpoint: Endpoint,
        redirects: Int = 0,
        now: Instant,
        using numbers: inout NumberSource,
        output: inout MembershipOutput
    ) {
        let wait = configuration.wasMember ? configuration.rejoinRetryMilliseconds : configuration.seedRetryMilliseconds
        request = Request(
            peer: peer,
            endpoint: endpoint,
            nonce: numbers.nextSequence(),
            redirects: redirects,
            deadline: now.advanced(byMilliseconds: wait)
        )
        request?.send(output: &output)
    }

    mutating func end() { request = nil }

    /// Repeats a pull that has timed out, or gives it up.
    mutating func advance(to now: Instant, output: inout MembershipOutput) {
        guard var open = request, open.deadline <= now else { return }
        guard open.tries < Self.triesMax else { return end() }
        open.tries += 1
        (open.received, open.entries) = (0, [])
        open.deadline = now.advanced(byMilliseconds: configuration.seedRetryMilliseconds)
        open.send(output: &output)
        request = open
    }

    /// Takes a `state` message. Returns the whole state once its last part has arrived.
    mutating func receive(
        _ datagram: GossipDatagram,
        from endpoint: Endpoint,
        now: Instant,
        using numbers: inout NumberSource,
        output: inout MembershipOutput
    ) -> [GossipEntry]? {
        guard case .state(let nonce, let part, let parts, _) = datagram.message, var open = request,
            open.peer == datagram.sender, open.nonce == nonce
        else { return nil }
        if parts > 0 {
            let bit: UInt64 = 1 << UInt64(part)
            guard open.received & bit == 0 else { return nil }
            open.received |= bit
            open.entries += datagram.entries
            request = open
            return open.received.nonzeroBitCount == Int(parts) ? open.entries : nil
        }
        if case .record(let other, _)? = datagram.entries.first {
            guard open.redirects < configuration.joinRedirectsMax else { return nil }
            let redirects = open.redirects + 1
            begin(from: other.id, at: other.cluster, redirects: redirects, now: now, using: &numbers, output: &output)
        } else {
            // The state is too large for datagrams.
            output.append(.pull(from: endpoint))
            open.deadline = now.advanced(byMilliseconds: configuration.seedRetryMostMilliseconds)
            request = open
        }
        return nil
    }
}
