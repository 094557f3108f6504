import ClusterCore

/// How and when a datagram reached this node.
struct Arrival: Sendable {
    var endpoint: Endpoint
    /// Whether it came over TCP.
    var isStreamed: Bool
    /// When it reached the socket, which may be long before it was read.
    var time: Instant
}

/// Encodes outgoing messages, and chooses UDP or TCP for each.
struct GossipTransport: Sendable {
    let clusterTag: UInt64
    private let datagramBytesMax: Int
    private var streamed = StreamedEndpoints()
    private var datagramsSent: UInt64 = 0
    private var bytesSent: UInt64 = 0
    private var streamsSent: UInt64 = 0
    private var streamsReceived: UInt64 = 0

    init(_ configuration: MembershipConfiguration) {
        clusterTag = GossipDatagram.tag(ofCluster: configuration.clusterName)
        datagramBytesMax = configuration.datagramBytesMax
    }

    /// The number of addresses that UDP does not reach.
    var streamedCount: Int { streamed.count }

    func report(to statistics: inout MembershipStatistics) {
        statistics.datagramsSent = datagramsSent
        statistics.bytesSent = bytesSent
        statistics.streamsSent = streamsSent
        statistics.streamsReceived = streamsReceived
    }

    /// Records a datagram that came over TCP. Returns whether UDP has just been found to be blocked.
    ///
    /// - Parameter isTimelyReply: it answers an open request that also went by UDP. Late replies prove nothing about UDP,
    ///   because after a pause the backlog of both transports is read at once.
    mutating func noteStream(from endpoint: Endpoint, isTimelyReply: Bool, now: Instant) -> Bool {
        streamsReceived &+= 1
        return isTimelyReply && streamed.noteStreamed(endpoint, now: now)
    }

    /// Records a message that came by UDP. Returns whether it shows that UDP is no longer blocked.
    mutating func noteDatagram(_ message: GossipMessage, from endpoint: Endpoint) -> Bool {
        message.isAnswer && streamed.notePassed(endpoint)
    }

    func encode(_ body: GossipMessage, from own: MemberRecord, target: NodeID?, entries: [GossipEntry]) -> [UInt8] {
        GossipDatagram(
            clusterTag: clusterTag,
            sender: own.id,
            senderGeneration: own.generation,
            target: target,
            message: body,
            entries: entries
        ).encoded()
    }

    /// Turns the output of a call into effects.
    ///
    /// - Parameter cause: the datagram that the call has handled, if any.
    mutating func transmit(
        _ output: MembershipOutput,
        from own: MemberRecord,
        cause: Arrival?,
        effects: inout [MembershipEffect]
    ) {
        for item in output.items {
            switch item {
            case .effect(let effect): effects.append(effect)
            case .message(let message): transmit(message, from: own, cause: cause, effects: &effects)
            case .gossip(let entries, let receivers):
                var bytes = encode(.update(sequence: 0), from: own, target: receivers.first?.id, entries: entries)
                precondition(bytes.count <= datagramBytesMax, "a datagram of \(bytes.count) bytes")
                for receiver in receivers {
                    GossipDatagram.readdress(&bytes, to: receiver.id)
                    sendAsUsual(bytes, to: receiver.endpoint, cause: cause, effects: &effects)
                }
            }
        }
    }

    private mutating func transmit(
        _ message: MembershipOutput.Message,
        from own: MemberRecord,
        cause: Arrival?,
        effects: inout [MembershipEffect]
    ) {
        let bytes = encode(message.body, from: own, target: message.target, entries: message.entries)
        precondition(bytes.count <= datagramBytesMax, "a datagram of \(bytes.count) bytes")
        let endpoint = message.endpoint
        switch message.route {
        case .usual:
            sendAsUsual(bytes, to: endpoint, cause: cause, effects: &effects)
            // The reply to a ping shows whether UDP passes again.
            if case .ping = message.body, streamed.contains(endpoint) { send(bytes, to: endpoint, effects: &effects) }
        case .alsoTCP:
            sendAsUsual(bytes, to: endpoint, cause: cause, effects: &effects)
            repeatOverTCP(bytes, to: endpoint, effects: &effects)
        case .alsoTCPIfCauseWasStreamed:
            sendAsUsual(bytes, to: endpoint, cause: cause, effects: &effects)
            guard let cause, cause.isStreamed, cause.endpoint != endpoint else { return }
            repeatOverTCP(bytes, to: endpoint, effects: &effects)
        case .repeatOverTCP: repeatOverTCP(bytes, to: endpoint, effects: &effects)
        case .onlyUDP:
            bytesSent &+= UInt64(bytes.count)
            send(bytes, to: endpoint, effects: &effects)
        }
    }

    private mutating func sendAsUsual(
        _ bytes: [UInt8],
        to endpoint: Endpoint,
        cause: Arrival?,
        effects: inout [MembershipEffect]
    ) {
        bytesSent &+= UInt64(bytes.count)
        if cause?.endpoint == endpoint ? cause?.isStreamed == true : streamed.contains(endpoint) {
            stream(bytes, to: endpoint, effects: &effects)
        } else {
            send(bytes, to: endpoint, effects: &effects)
        }
    }

    private mutating func repeatOverTCP(_ bytes: [UInt8], to endpoint: Endpoint, effects: inout [MembershipEffect]) {
        if !streamed.contains(endpoint) { stream(bytes, to: endpoint, effects: &effects) }
    }

    private mutating func send(_ bytes: [UInt8], to endpoint: Endpoint, effects: inout [MembershipEffect]) {
        datagramsSent &+= 1
        effects.append(.send(bytes, to: endpoint))
    }

    private mutating func stream(_ bytes: [UInt8], to endpoint: Endpoint, effects: inout [MembershipEffect]) {
        streamsSent &+= 1
        effects.append(.stream(bytes, to: endpoint))
    }
}
