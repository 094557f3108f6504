import CacheStore
import ClusterCore
import PeerProtocol
import TestSupport
import Testing

@testable import CacheNode

@Suite struct MissCurveTests {
    /// A real store whose client reads keys, and sets those that miss.
    private struct Rig: ~Copyable {
        let shards: ShardTable
        var curve = MissCurve()
        var turn: Turn
        private var random = Xoshiro256(seed: 1)
        private let value = [UInt8](repeating: 0, count: 600)

        init(itemBytes: Int) {
            let fixedBytes = StoreConfiguration(memoryBytes: itemBytes).fixedBytes(sliceCount: Slice.count)
            let store = StoreConfiguration(memoryBytes: fixedBytes + itemBytes, itemBytesMax: 1024)
            shards = ShardTable(count: 1, store: store, configuration: ReplicationConfiguration(), locks: nil)
            let now = Now(instant: Instant(nanoseconds: 1 << 40), unixMilliseconds: 1_800_000_000_000)
            turn = Turn(Context(now: now, leaseUntil: .distantFuture))
            shards.serveAlone(&turn)
            _ = curve.step(shards, now: now)
        }

        /// Reads 2,000 keys a second, and returns the hit ratio.
        mutating func run(seconds: Int, keys: Double = 80_000, ttl: Int64 = 0, deleteShare: Double = 0) -> Double {
            var hits = 0
            for _ in 0..<seconds {
                for _ in 0..<2000 {
                    let draw = Double.random(in: 0..<1, using: &random)
                    let key = Int(keys * draw * draw * draw * draw)
                    if isHit(.get, key) { hits += 1 } else { _ = isHit(.set, key, ttl: ttl) }
                    if Double.random(in: 0..<1, using: &random) < deleteShare { _ = isHit(.delete, key) }
                }
                wait(seconds: 1)
            }
            return Double(hits) / Double(2000 * seconds)
        }

        mutating func wait(seconds: UInt64) {
            _ = curve.step(shards, now: turn.now)
            turn.context.now.instant = turn.now.instant.advanced(byMilliseconds: 1000 * seconds)
            turn.context.now.unixMilliseconds += 1000 * seconds
        }

        private mutating func isHit(_ verb: RequestFrame.Verb, _ number: Int, ttl: Int64 = 0) -> Bool {
            let shard = shards.lock(0)
            defer { shards.unlock(0) }
            return withUnsafeBytes(of: number << 8) { key in
                value.withUnsafeBytes { value in
                    var frame = RequestFrame(id: 1, epoch: 1, verb: verb, key: key)
                    if verb == .set { (frame.value, frame.exptime) = (.init(rebasing: value[(number % 500)...]), ttl) }
                    let origin = Origin(worker: 0, link: 0, id: 1)
                    let result = shard.pointee.execute(frame, hash: KeyHash.hash(key), origin: origin, &turn)
                    return if case .done(.hit) = result { true } else { false }
                }
            }
        }
    }

    private static let itemBytes = 4 << 20

    @Test(.slow, arguments: [(0, 0), (20, 0), (0, 0.2)] as [(Int64, Double)])
    func `predictions are close to real stores of those sizes`(ttl: Int64, deleteShare: Double) {
        var predicted: [Double] = []
        let real = MissCurve.factors.map { factor in
            var rig = Rig(itemBytes: Int(factor * Double(Self.itemBytes)))
            _ = rig.run(seconds: 60, ttl: ttl, deleteShare: deleteShare)
            defer { if factor == 1 { predicted = rig.curve.prediction.hitRatios } }
            return rig.run(seconds: 60, ttl: ttl, deleteShare: deleteShare)
        }
        #expect(real[3] > real[0] + 0.04)
        // A store this small has only 1,300 sampled items.
        #expect(zip(predicted, real).allSatisfy { abs($0 - $1) < 0.015 }, "\(predicted) for \(real)")
    }

    @Test func `the miniatures share their capacity as the reservations do`() throws {
        var caches = ReservedMiniatures(
            ReservationMap(try Reservations([Reservation(.sessions, permille: 300)])),
            itemsMax: 10_000
        )
        caches.capacityBytes = 100_000
        func event(_ id: Int, in reservation: Int) -> KeyEvent {
            var event = KeyEvent(.stored, id: KeyHash.mix(UInt64(id)), reservation: reservation)
            event.bytes = 100
            return event
        }
        let start = Now(instant: Instant(nanoseconds: 0), unixMilliseconds: 1000)
        let flood = (1000..<6000).map { event($0, in: 0) }
        for event in flood[..<2000] { caches.store(event, now: start) }
        #expect(caches[flood[0]].usedBytes == 100_000)
        let sessions = (0..<290).map { event($0, in: 1) }
        for event in sessions + flood[2000...] { caches.store(event, now: start) }
        #expect(caches[sessions[0]].itemCount == 290 && caches.usedBytes == 100_000)
    }

    @Test(arguments: [2000.0, 1e7])
    func `the curve warms up until the largest miniature is full or stops growing, and forgets after an hour`(
        keys: Double
    ) {
        var rig = Rig(itemBytes: Self.itemBytes)
        _ = rig.run(seconds: 2, keys: keys)
        #expect(rig.curve.prediction.isWarmingUp && rig.curve.prediction.reads > 0)
        _ = rig.run(seconds: 40, keys: keys)
        #expect(!rig.curve.prediction.isWarmingUp && rig.curve.prediction.droppedEvents == 0)
        for _ in 0..<63 { rig.wait(seconds: 60) }
        #expect(rig.curve.prediction.reads == 0)
    }

    @Test(.slow, arguments: [(0, nil), (0, 0), (1, nil)] as [(Int64, UInt32?)])
    func `more memory does not save what is flushed`(delay: Int64, tenant: UInt32?) {
        var rig = Rig(itemBytes: Self.itemBytes)
        for _ in 0..<8 {
            _ = rig.run(seconds: 3)
            rig.shards.withEach { shard in
                for slice in shard.slices {
                    _ = shard.flush(
                        slice,
                        SliceFlush(exptime: delay, tenant: tenant, rig.turn.now),
                        origin: Origin(worker: 0, link: 0, id: 1),
                        &rig.turn
                    )
                }
            }
            rig.wait(seconds: 2)
        }
        let ratios = rig.curve.prediction.hitRatios
        #expect(ratios[1] > 0 && ratios[3] == ratios[1])
    }

    @Test func `the sample follows the capacity, shrinks under load, and begins again with other slices`() {
        var (curve, now) = (MissCurve(), Now(instant: Instant(nanoseconds: 0), unixMilliseconds: 0))
        var capacity = StoreCapacity(bytes: 1e9, items: 0x1p20, servedSlices: 100)
        curve.fit(to: capacity, now: now.instant)
        #expect(curve.share.rate == 0x1p-8)
        curve.add(KeySamples(events: Array(repeating: KeyEvent(.removed, id: 0), count: 100_000), hits: 5000), now: now)
        now.instant = now.instant.advanced(byMilliseconds: 1000)
        curve.fit(to: capacity, now: now.instant)
        #expect(curve.share.rate == 0x1p-10 && curve.prediction.reads == 5000)
        capacity.servedSlices = 150
        curve.fit(to: capacity, now: now.instant)
        #expect(curve.share.rate == 0x1p-8 && curve.prediction.reads == 0)
    }

    @Test func `a hot key takes one event, and events without room are counted`() {
        var sampler = KeySampler()
        var samples = KeySamples()
        sampler.drain(into: &samples, next: KeyShare(rate: 0.5), eventsMax: 2)
        for _ in 0..<100 {
            sampler.record(KeyEvent(.stored, id: 1))
            _ = sampler.repeatRead(1, isHit: true)
        }
        for id in 2...4 as ClosedRange<UInt64> { sampler.record(KeyEvent(.miss, id: id)) }
        sampler.drain(into: &samples, next: KeyShare(rate: 0.5), eventsMax: 2)
        #expect(samples.events.map(\.reads) == [100, 1] && samples.dropped == 2)
    }
}
