package import ClusterCore

// The exchange of whole states over TCP, for states that are too large for datagrams.

extension Membership {
    /// The request for the connection that `.pull(from:)` asked for: this node's whole state.
    package func exchangeRequest(now: Instant) -> [UInt8] {
        encodeState(.exchangeRequest(hash: view.gossipedHash), target: nil, now: now)
    }

    /// Takes a request or a reply. Returns this node's whole state for a request, and nothing for a reply or for input
    /// that is malformed or belongs to another cluster.
    package mutating func exchange(
        with bytes: UnsafeRawBufferPointer,
        now: Instant,
        effects: inout [MembershipEffect]
    ) -> [UInt8] {
        guard view.isActive else { return [] }
        noteLateness(now)
        guard let datagram = decode(bytes) else { return [] }
        guard datagram.clusterTag == transport.clusterTag else {
            counts.foreignCluster &+= 1
            return []
        }
        guard datagram.target == nil || datagram.target == view.own.id, datagram.sender != view.own.id else {
            counts.wrongTarget &+= 1
            return []
        }
        var output = MembershipOutput()
        var reply: [UInt8] = []
        switch datagram.message {
        case .exchangeRequest where isForPreviousNode(datagram): counts.wrongTarget &+= 1
        case .exchangeRequest(let hash):
            learnState(datagram, hash: hash, now: now, output: &output)
            if view.stage == .joined {
                reply = encodeState(.exchangeReply(hash: view.hash), target: datagram.sender, now: now)
            }
        case .exchangeReply where view.stage == .seeking:
            // A seeking node accepts a state only from the member that it asked.
            guard formation.joinPeer == datagram.sender else { return [] }
            join(with: datagram.entries, from: datagram.sender, now: now, output: &output)
        case .exchangeReply(let hash): learnState(datagram, hash: hash, now: now, output: &output)
        default: counts.malformed &+= 1
        }
        finish(&output, now: now, effects: &effects)
        return reply
    }

    /// A request names no target, but a member sends it only to a node that its state includes.
    private func isForPreviousNode(_ request: GossipDatagram) -> Bool {
        guard configuration.clusterRules.mergesNeedSeeds, !view.knows(request.sender), !request.entries.isEmpty else {
            return false
        }
        let id = view.own.id
        return !request.entries.contains { if case .record(let record, _) = $0 { record.id == id } else { false } }
    }

    private mutating func learnState(
        _ datagram: GossipDatagram,
        hash: UInt64,
        now: Instant,
        output: inout MembershipOutput
    ) {
        let before = view.discoveries
        for entry in datagram.entries where view.stage == .joined {
            learn(entry, from: datagram.sender, now: now, output: &output)
        }
        // A node that is still looking for its cluster has no state, and sends the hash 0.
        if hash != 0, view.discoveries == before { antiEntropy.noteAgreement(with: datagram.sender) }
    }

    private func encodeState(_ message: GossipMessage, target: NodeID?, now: Instant) -> [UInt8] {
        let entries = view.stage == .joined ? antiEntropy.packedState(view: view, now: now).flatMap(\.self) : []
        return transport.encode(message, from: view.own, target: target, entries: entries)
    }
}
