import ClusterCore
import PeerProtocol
import SliceTable
import Testing

@testable import CacheNode

@Suite struct OutStreamsTests {
    private let now = TestCluster.start

    /// Streams 1 and 2, offered to the nodes of the same numbers at the empty watermark.
    private func offered() -> OutStreams {
        var streams = OutStreams()
        for id: UInt16 in [1, 2] {
            streams.open(UInt64(id), to: id, peer: PeerNumber(UInt32(id)), at: StreamWatermark(), now: now.instant)
        }
        return streams
    }

    private func acknowledgement(sequence: UInt64 = 0, position: UInt64?) -> AcknowledgementFrame {
        AcknowledgementFrame(slice: 0, stream: 1, sequence: sequence, position: position)
    }

    @Test func `an accepted offer is outdated if the slice was written to meanwhile`() {
        var streams = offered()
        let written = StreamWatermark(position: 1, sum: 1)
        let accepted = acknowledgement(position: 0)
        #expect(streams.progress(of: accepted, at: 0, watermark: written) == .outdated)
        #expect(streams.progress(of: accepted, at: 1, watermark: StreamWatermark()) == .completes)
        streams.follow(at: 1)
        #expect(streams.all.map(\.isFlowing) == [false, true])
    }

    @Test func `an unanswered offer is repeated under its id, each time after twice as long`() {
        var streams = offered()
        streams.follow(at: 1)
        var times: [UInt64] = []
        for time: UInt64 in 0..<200 {
            let stream = streams.takeOverdueOffer(after: 10, now: now.instant.advanced(byMilliseconds: time))
            if stream != nil { times.append(time) }
            #expect(stream == nil || stream?.id == 1)
        }
        #expect(times == [10, 30, 70, 150])
    }

    @Test func `a resync ends when all parts are sent and the replica reports a position`() {
        var streams = offered()
        let isAccepted = streams.acceptPull(at: 0)
        func acknowledge(_ sequence: UInt64, position: UInt64? = nil) -> OutStreams.Progress {
            streams.progress(
                of: acknowledgement(sequence: sequence, position: position),
                at: 0,
                watermark: StreamWatermark()
            )
        }
        #expect(isAccepted && acknowledge(5, position: 0) == .acknowledged)
        streams.finishResync(at: 0)
        #expect([acknowledge(6), acknowledge(7, position: 0)] == [.acknowledged, .completes])
        #expect(streams.resyncCount == 2)
        streams.follow(at: 0)
        #expect(streams.resyncCount == 1)
    }

    @Test func `a write is encoded once and numbered in each flowing stream`() {
        var streams = offered()
        var turn = Turn(Context(now: now, leaseUntil: .distantFuture))
        var encodings = 0
        for index in [0, 1] {
            streams.follow(at: index)
            streams.sendWrite(0, watermark: StreamWatermark(), request: nil, requester: nil, answerer: 0, &turn) {
                buffer in
                encodings += 1
                buffer.appendInteger(UInt64(1))
                return .flush
            }
        }
        let targets = turn.sends.map(\.target)
        #expect(targets == [.peer(PeerNumber(1)), .peer(PeerNumber(1)), .peer(PeerNumber(2))])
        #expect(encodings == 2)
        #expect(streams.all.map(\.next) == [3, 2])
    }
}
