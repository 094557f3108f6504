package import ClusterCore
package import PeerProtocol

extension ShardTable {
    /// Frames about slices, which may come on any link: offers and their answers, entries, acknowledgements, hints.
    /// Returns false for a frame of another family.
    ///
    /// - Parameter isBackground: workers that wait for the frame's shard get it afterwards, as in `step`.
    package func receive(
        _ kind: Frame.Kind,
        _ body: UnsafeRawBufferPointer,
        from peer: PeerNumber,
        link: UInt32,
        isBackground: Bool = false,
        _ turn: inout Turn
    ) throws(MalformedBytes) -> Bool {
        switch kind {
        case .entry:
            let entry = try EntryFrame(body)
            let index = index(of: entry.slice)
            let shard = lock(index, for: entry, turn.now)
            defer {
                shard.pointee.endWrite(ofBytes: entry.payload.count)
                unlock(index, admitsWaiters: isBackground)
            }
            try shard.pointee.receive(entry, body: body, from: peer, target: .link(link), &turn)
        case .acknowledgement:
            let acknowledgement = try AcknowledgementFrame(body)
            let index = index(of: acknowledgement.slice)
            let shard = lock(index)
            defer { unlock(index, admitsWaiters: isBackground) }
            shard.pointee.receive(acknowledgement, from: peer, &turn)
        case .offer, .pull, .comparison, .refusal, .end:
            guard let message = try SliceMessage(kind, body) else { throw MalformedBytes() }
            let index = index(of: message.slice)
            let shard = lock(index)
            defer { unlock(index, admitsWaiters: isBackground) }
            shard.pointee.receive(message, from: peer, target: .link(link), &turn)
        case .accesses:
            let frame = try AccessesFrame(body)
            inRuns(
                count: frame.count,
                hash: { frame[$0] },
                { $0.receive(frame, $1, from: peer, turn.now) }
            )
        case .evictions:
            let frame = try EvictionsFrame(body)
            inRuns(
                count: frame.count,
                hash: { frame[$0].hash },
                { $0.features.receive(frame, $1, from: peer, &$0.core, &turn) }
            )
        case .repair:
            let frame = try RepairFrame(body)
            withShard(index(of: Slice.index(of: frame.wanted.hash))) {
                $0.features.receive(frame, from: peer, &$0.core, &turn)
            }
        default:
            return false
        }
        return true
    }

    /// Hands hints to their shards, in runs, so that no lock is held for long.
    private func inRuns(count: Int, hash: (Int) -> UInt64, _ body: (inout ShardPlane, Range<Int>) -> Void) {
        var start = 0
        while start < count {
            let index = index(of: Slice.index(of: hash(start)))
            let most = min(count, start + AccessReports.accessesRunMax)
            var end = start + 1
            while end < most, self.index(of: Slice.index(of: hash(end))) == index { end += 1 }
            withShard(index) { body(&$0, start..<end) }
            start = end
        }
    }
}
