import ClusterCore
import Testing

@testable import PeerProtocol

@Suite struct ControlMessageTests {
    private func read(_ bytes: [UInt8]) throws -> ControlMessage? {
        try bytes.withUnsafeBytes { raw in
            let (kind, body, consumed) = try #require(try Frame.next(in: raw))
            #expect(consumed == raw.count)
            return try ControlMessage(kind, body)
        }
    }

    /// Whether a body of this kind, with these fields and trailing bytes, is malformed.
    private func malformed(
        _ kind: Frame.Kind,
        fields: (inout ByteBuffer) -> Void = { _ in },
        rest: (inout ByteBuffer) -> Void = { _ in }
    ) -> Bool {
        var buffer = ByteBuffer()
        let start = Frame.begin(kind, in: &buffer)
        fields(&buffer)
        Frame.endFields(start, in: &buffer)
        rest(&buffer)
        do {
            let body = UnsafeRawBufferPointer(rebasing: buffer.bytes[Frame.headerBytes...])
            if try SliceMessage(kind, body) == nil { _ = try ControlMessage(kind, body) }
            return false
        } catch {
            return true
        }
    }

    @Test func `a report carries blocked writes without any other problem`() throws {
        var report = NodeReport()
        report.settings = ClusterSettings(replicas: 2, partitionCode: 1, fenceDelayMilliseconds: 1500)
        report.diagnostics = NodeDiagnostics()
        report.diagnostics?.blockedWrites = BlockedWrites(slices: 2731, replicaSlot: 2)
        #expect(try read(FrameSamples.encoded(ControlMessage.report(report))) == .report(report))
    }

    @Test func `a report carries the relays of its sender`() throws {
        var report = NodeReport()
        report.settings = ClusterSettings(replicas: 2, partitionCode: 1, fenceDelayMilliseconds: 1500)
        report.relaying.relays = [NodeID(high: 1, low: 2): NodeID(high: 3, low: 4)]
        report.relaying.gatewayCount = 5
        #expect(try read(FrameSamples.encoded(ControlMessage.report(report))) == .report(report))
    }

    @Test(arguments: [0, 7] as [UInt64])
    func `a topology of an old cluster version is too old if its sender serves`(version: UInt64) throws {
        var sent = TopologyUpdate()
        sent.version = version
        sent.clusterVersion = .fifth
        var buffer = ByteBuffer()
        sent.append(to: &buffer)
        let update = try Array(buffer.array().dropFirst(Frame.headerBytes)).withUnsafeBytes { try TopologyUpdate($0) }
        #expect(update.isTooOld == (version != 0))
    }

    @Test func `lease frames end with the byte that release 0_7 expects`() {
        func fields(zeroCount: UInt8) -> [UInt8] {
            [zeroCount + 1] + [UInt8](repeating: 0, count: Int(zeroCount)) + [1]
        }
        var request = ByteBuffer()
        LeaseRequest().append(to: &request)
        #expect(Array(request.array().dropFirst(Frame.headerBytes)) == fields(zeroCount: 28))
        var lease = ByteBuffer()
        LeaseFrame(link: 0, serial: 0).append(to: &lease)
        #expect(Array(lease.array().dropFirst(Frame.headerBytes)) == fields(zeroCount: 41))
    }

    @Test func `every message is read as it was written`() throws {
        for seed in 1...10 as ClosedRange<UInt64> {
            var random = Xoshiro256(seed: seed)
            for message in FrameSamples.messages(&random) {
                #expect(try read(FrameSamples.encoded(message)) == message, "seed \(seed)")
            }
            for message in FrameSamples.sliceMessages(&random) {
                try FrameSamples.encoded(message).withUnsafeBytes { raw in
                    let (kind, body, _) = try #require(try Frame.next(in: raw))
                    #expect(try SliceMessage(kind, body) == message, "seed \(seed)")
                }
            }
        }
    }

    @Test func `frames of other families are no control messages`() throws {
        let others: [Frame.Kind] = [
            .hello, .request, .response, .entry, .acknowledgement, .offer, .refusal, .end, .exchange,
            .exchangeReply,
        ]
        for kind in others { #expect(try [0].withUnsafeBytes { try ControlMessage(kind, $0) } == nil) }
    }

    /// Whether an offer with these numbers is malformed.
    private func isMalformedOffer(slice: UInt16 = 1, epoch: UInt32 = 1, position: UInt64 = 1) -> Bool {
        malformed(
            .offer,
            fields: {
                $0.appendInteger(slice)
                $0.appendInteger(epoch)
                $0.appendInteger(UInt64(1))
                $0.appendInteger(position)
                $0.appendInteger(UInt64(1))
                $0.appendInteger(UInt32(1))
                $0.appendInteger(UInt64(1))
            }
        )
    }

    @Test func `a slice that does not exist, and numbers without room to rise, are malformed`() {
        #expect(!isMalformedOffer())
        #expect(isMalformedOffer(slice: UInt16(Slice.count)))
        #expect(isMalformedOffer(epoch: SliceEpoch.epochMax + 1))
        #expect(isMalformedOffer(position: 1 << 63))
    }

    @Test func `orders that do not exist are malformed`() {
        for order in [0, 5, 255] as [UInt8] {
            let isMalformed = malformed(
                .order,
                fields: {
                    $0.appendInteger(UInt64(1))
                    $0.append(order)
                    $0.appendShortText("")
                }
            )
            #expect(isMalformed, "order \(order)")
        }
    }

    @Test func `an inventory of broken entries is malformed`() {
        for surplus in 1..<16 {
            let isMalformed = malformed(
                .pull,
                fields: {
                    $0.appendInteger(UInt16(1))
                    $0.appendInteger(UInt64(1))
                    PullRequest(bytesMax: 1).appendFields(to: &$0)
                },
                rest: { $0.append([UInt8](repeating: 0, count: 32 + surplus)) }
            )
            #expect(isMalformed, "\(surplus) bytes too many")
        }
    }

    @Test func `a refusal that is no text is malformed`() {
        let isMalformed = malformed(
            .orderReply,
            fields: { $0.appendInteger(UInt64(1)) },
            rest: { $0.append([0xff, 0xfe]) }
        )
        #expect(isMalformed)
    }

    @Test func `a long reason is cut where it stays text`() throws {
        for padding in 0..<5 {
            var report = NodeReport()
            report.blocked = String(repeating: "a", count: padding) + String(repeating: "é𝄞", count: 100)
            let message = ControlMessage.report(report)
            guard case .report(let copy) = try read(FrameSamples.encoded(message)) else {
                Issue.record("a report became another message")
                return
            }
            #expect(copy.blocked.utf8.count <= 200)
            #expect(report.blocked.hasPrefix(copy.blocked), "\(copy.blocked)")
        }
    }
}
