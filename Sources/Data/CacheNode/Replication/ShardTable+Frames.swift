package import ClusterCore
package import PeerProtocol

extension ShardTable {
    /// Frames about slices, which may come on any link: offers and their answers, entries, acknowledgements, access hints.
    /// Returns false for a frame of another family.
    package func receive(
        _ kind: Frame.Kind,
        _ body: UnsafeRawBufferPointer,
        from peer: PeerNumber,
        link: UInt32,
        _ turn: inout Turn
    ) throws(MalformedBytes) -> Bool {
        switch kind {
        case .entry:
            let entry = try EntryFrame(body)
            let index = index(of: entry.slice)
            let shard = lock(index)
            defer { unlock(index) }
            try shard.pointee.receive(entry, body: body, from: peer, target: .link(link), &turn)
        case .acknowledgement:
            let acknowledgement = try AcknowledgementFrame(body)
            let index = index(of: acknowledgement.slice)
            let shard = lock(index)
            defer { unlock(index) }
            shard.pointee.receive(acknowledgement, from: peer, &turn)
        case .offer, .learn, .refusal, .end:
            guard let message = try SliceMessage(kind, body) else { throw MalformedBytes() }
            let index = index(of: message.slice)
            let shard = lock(index)
            defer { unlock(index) }
            shard.pointee.receive(message, from: peer, target: .link(link), &turn)
        case .accesses:
            receive(try AccessesFrame(body), from: peer)
        default:
            return false
        }
        return true
    }

    /// Hands hints to their shards, in runs, so that no lock is held for long.
    private func receive(_ accesses: AccessesFrame, from peer: PeerNumber) {
        var start = 0
        while start < accesses.count {
            let index = index(of: Slice.index(of: accesses[start]))
            let most = min(accesses.count, start + AccessReports.accessesRunMax)
            var end = start + 1
            while end < most, self.index(of: Slice.index(of: accesses[end])) == index { end += 1 }
            let shard = lock(index)
            shard.pointee.receive(accesses, start..<end, from: peer)
            unlock(index)
            start = end
        }
    }
}
