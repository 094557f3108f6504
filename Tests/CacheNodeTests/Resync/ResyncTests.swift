import CacheStore
import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

@Suite struct ResyncTests {
    private let cluster = TestCluster(1)
    private let keys = Array(Keys.all.prefix(3))

    init() {
        for key in keys { cluster.plant(0, key, "value", version: 5) }
    }

    /// The sizes of all batches of a resync.
    private func batches(inventory: [InventoryEntry], bytesMax: Int) -> [Int] {
        var sender = ResyncSender(inventory: inventory)
        var sizes: [Int] = []
        while sizes.count < 10 {
            let batch = cluster.look(0) {
                sender.nextBatch(of: cluster.slice, in: $0.store, bytesMax: bytesMax, now: cluster.now)
            }
            if !batch.bytes.isEmpty { sizes.append(batch.bytes.count) }
            if batch.isLast { break }
        }
        return sizes
    }

    private func inventory(countMax: Int) -> [InventoryEntry] {
        cluster.look(0) {
            ResyncReceiver.inventory(of: cluster.slice, in: $0.store, countMax: countMax, now: cluster.now)
        }
    }

    @Test func `small batches add up to the whole slice`() {
        let parts = batches(inventory: [], bytesMax: 1)
        #expect(parts.count == keys.count)
        #expect(batches(inventory: [], bytesMax: 1 << 20) == [parts.reduce(0, +)])
    }

    @Test func `only the hash is sent of an item that the replica has in the same version`() {
        let equal = inventory(countMax: 3)
        #expect(batches(inventory: equal, bytesMax: 1) == [9, 9, 9])
        let older = equal.map { InventoryEntry(hash: $0.hash, version: 4) }
        #expect(batches(inventory: older, bytesMax: 1) == batches(inventory: [], bytesMax: 1))
    }

    @Test func `an inventory that exceeds the limit is empty`() {
        #expect(inventory(countMax: 2).isEmpty)
    }

    @Test func `the replica removes the items that were not confirmed`() {
        var receiver = ResyncReceiver()
        receiver.confirm(KeyHash.hash(keys[1]))
        cluster.change(0) { shard, _ in receiver.removeSurplus(of: cluster.slice, from: &shard.store, now: cluster.now)
        }
        #expect(Array(cluster.content(0).keys) == [String(decoding: keys[1], as: UTF8.self)])
    }

    @Test func `a write of another key with the same hash keeps no item`() {
        var receiver = ResyncReceiver()
        receiver.noteReceived(hash: KeyHash.hash(keys[0]), version: 6)
        receiver.noteReceived(hash: KeyHash.hash(keys[1]), version: 5)
        cluster.change(0) { shard, _ in
            receiver.removeSurplus(of: cluster.slice, from: &shard.store, now: cluster.now)
        }
        #expect(Array(cluster.content(0).keys) == [String(decoding: keys[1], as: UTF8.self)])
    }

    @Test func `the resyncs of all slices share the slots`() {
        let cluster = TestCluster(3)
        let slices = [Keys.slice, Keys.slice ^ 1]
        cluster.start([0], slices)
        cluster.change(0) { shard, _ in shard.primary.resyncs.slots.totalMax = 3 }
        cluster.offer([0, 1, 2])
        #expect(cluster.network.count { $0.kind == .offer } == 3)
        #expect(cluster.look(0) { $0.core.states.resyncTotal } == 3)
        cluster.change(0) { shard, _ in shard.primary.resyncs.slots.totalMax = 4 }
        cluster.advance(0)
        #expect(cluster.network.count { $0.kind == .offer } == 4)
    }
}
