import ClusterCore
import PeerProtocol
import Testing

/// The mapping between replies and the fields on the wire, which all releases share.
@Suite struct PeerReplyTests {
    private struct Sample {
        let reply: PeerReply
        let head: ReplyHead
        let id: UInt64

        init(_ reply: PeerReply, _ head: ReplyHead, id: UInt64 = 1 << 32) {
            (self.reply, self.head, self.id) = (reply, head, id)
        }
    }

    private static let listingID = RequestFrame.flushBit | RequestFrame.listBit | 1
    private static let node = NodeGeneration(node: NodeID(high: 1, low: 2), generation: 3)

    private static var samples: [Sample] {
        var facts = ItemFacts()
        facts.expiry = 9
        let item = ItemAttributes(unique: 5, flags: 6, facts: facts)
        return [
            Sample(.hit(item, validator: 7), ReplyHead(.hit, number: 7, unique: 5, flags: 6, facts: facts)),
            Sample(.miss(), ReplyHead(.miss)),
            Sample(.miss(MissBound(7, slack: 3, isRefillAwaited: true)), ReplyHead(.miss, number: 7, flags: 7)),
            Sample(.miss(MissBound(7, slack: .max)), ReplyHead(.miss, number: 7, flags: 0xffff_fffe)),
            Sample(.stored(unique: 5, valueBytes: 7), ReplyHead(.stored, number: 7, unique: 5)),
            Sample(.notStored, ReplyHead(.notStored)),
            Sample(.exists, ReplyHead(.exists)),
            Sample(.notFound, ReplyHead(.notFound)),
            Sample(.deleted, ReplyHead(.deleted)),
            Sample(.touched(unique: 5, flags: 6), ReplyHead(.touched, unique: 5, flags: 6)),
            Sample(.counter(value: 7, unique: 5, facts: facts), ReplyHead(.number, number: 7, unique: 5, facts: facts)),
            Sample(.nonNumeric, ReplyHead(.nonNumeric)),
            Sample(.tooLarge, ReplyHead(.tooLarge)),
            Sample(.outOfMemory, ReplyHead(.outOfMemory)),
            Sample(.done, ReplyHead(.done), id: RequestFrame.flushBit | 1),
            Sample(.denied(.key), ReplyHead(.denied)),
            Sample(.denied(.setting), ReplyHead(.denied, number: 1)),
            Sample(.unknown, ReplyHead(.unknown)),
            Sample(.forgotten, ReplyHead(.forgotten)),
            Sample(.notPrimary(epoch: 7), ReplyHead(.notPrimary, number: 7)),
            // A request id may have the listing's bit, but never the flush's.
            Sample(.notPrimary(epoch: 7), ReplyHead(.notPrimary, number: 7), id: RequestFrame.listBit),
            Sample(.later, ReplyHead(.notPrimary, flags: 1)),
            Sample(.busy, ReplyHead(.busy)),
            Sample(.resend(steadyMilliseconds: 7), ReplyHead(.overtaken, number: 7)),
            Sample(.superseded, ReplyHead(.superseded)),
            Sample(.deferred(valueBytes: 7), ReplyHead(.deferred, number: 7)),
            Sample(.refilling(MissBound(7, slack: 3)), ReplyHead(.refilling, number: 7, flags: 6)),
            Sample(.unverified, ReplyHead(.unverified)),
            Sample(.unchanged(item, validator: 7), ReplyHead(.unchanged, number: 7, unique: 5, flags: 6, facts: facts)),
            Sample(.changed(validator: 7), ReplyHead(.changed, number: 7)),
            Sample(.listed(finishedSlices: 1, position: 7), ReplyHead(.done, number: 7, flags: 1), id: listingID),
            Sample(.notListed(position: 7), ReplyHead(.notPrimary, number: 7), id: listingID),
            Sample(.clockReading(steadyMilliseconds: 7), ReplyHead(.overtaken, number: 7), id: 0),
            Sample(.refillEnded(hash: 7), ReplyHead(.refillEnded, number: 7), id: 0),
        ]
    }

    private func bytes(_ write: (inout ByteBuffer) -> Void) -> [UInt8] {
        var buffer = ByteBuffer()
        write(&buffer)
        return buffer.array()
    }

    private func withBody<Result>(
        of frame: [UInt8],
        _ read: (UnsafeRawBufferPointer) throws -> Result
    ) rethrows -> Result {
        try frame.withUnsafeBytes { try read(UnsafeRawBufferPointer(rebasing: $0[Frame.headerBytes...])) }
    }

    @Test func `each reply has its fixed encoding and is decoded from it`() throws {
        for sample in Self.samples {
            let frame = bytes { ResponseFrame(id: sample.id, reply: sample.reply).append(to: &$0) }
            #expect(frame == bytes { ResponseFrame(id: sample.id, sample.head).append(to: &$0) }, "\(sample.reply)")
            #expect(try withBody(of: frame) { try ResponseFrame($0).reply } == sample.reply)
        }
    }

    @Test func `every status has a sample`() {
        let statuses = (UInt8.min...UInt8.max).compactMap(ReplyStatus.init(rawValue:))
        #expect(Set(Self.samples.map(\.head.status)) == Set(statuses))
    }

    @Test func `numbers that no node sends are decoded without a trap`() {
        for length in [0, UInt64(Frame.bodyBytesMax) + 1, .max] {
            #expect(PeerReply(ReplyHead(.deferred, number: length)) == .deferred(valueBytes: nil))
        }
        #expect(PeerReply(ReplyHead(.stored, number: .max)) == .stored(unique: 0, valueBytes: .max))
        #expect(PeerReply(ReplyHead(.denied, number: 2)) == .denied(.key))
        #expect(PeerReply(ReplyHead(.notPrimary, number: 7, flags: 3)) == .notPrimary(epoch: 7))
    }

    @Test func `a read that does not wait for a refill keeps its bound`() {
        let bound = MissBound(7, slack: 3)
        let refilling = PeerReply.refilling(bound).head
        #expect(refilling.missBound == MissBound())
        #expect(refilling.missWithoutWait.missBound == bound)
    }

    @Test(arguments: [nil, node])
    func `a redirect carries the epoch and the primary`(_ primary: NodeGeneration?) throws {
        let frame = bytes { ResponseFrame.appendRedirect(id: 1, to: primary, epoch: 7, &$0) }
        let (reply, named) = try withBody(of: frame) {
            let response = try ResponseFrame($0)
            return (response.reply, response.namedPrimary)
        }
        #expect(reply == .notPrimary(epoch: 7))
        #expect(named == primary)
    }

    @Test(arguments: [nil, node])
    func `a failover read and its referral carry the check`(_ next: NodeGeneration?) throws {
        var check = ReplicaCheck()
        (check.round, check.versions) = (4, [ReplicaCheck.Version(slot: 1, version: 8)])
        let read = [UInt8]("key".utf8).withUnsafeBytes { key in
            bytes { RequestFrame(id: 1, epoch: 0, verb: .get, key: key).append(asFailoverReadWith: check, to: &$0) }
        }
        #expect(try withBody(of: read) { try RequestFrame($0).replicaCheck } == check)
        let response = bytes { ResponseFrame.appendReferral(id: 1, check, next: next, &$0) }
        let referral = try withBody(of: response) { try ResponseFrame($0).referral }
        #expect(referral?.check == check)
        #expect(referral?.next == next)
    }
}
