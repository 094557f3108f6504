import CacheStore
import ClusterCore
import Synchronization
import Testing

@testable import CacheNode

@Suite struct LargeWriteLockTests {
    private final class Locks: ShardLocks {
        let steps = Atomic(0)
        func lock(_ shard: Int) {}
        func unlock(_ shard: Int) {}
        func admitWaiters(_ shard: Int) { steps.add(1, ordering: .relaxed) }
    }

    @Test func `a large write lets other workers in, and a refused one leaves no blocks behind`() {
        let locks = Locks()
        let client = TestClient(TestWorker(locks: locks))
        client.worker.shards.withEach { $0.store.compression = .always }
        func steps(_ command: String, _ letter: String, count: Int, reply: String) -> Int {
            let before = locks.steps.load(ordering: .relaxed)
            let answer = client.ask("\(command) key 0 0 \(count)\r\n\(String(repeating: letter, count: count))\r\n")
            #expect(answer == reply + "\r\n")
            return locks.steps.load(ordering: .relaxed) - before
        }
        let small = steps("set", "a", count: 1000, reply: "STORED")
        let large = steps("set", "b", count: 50_000, reply: "STORED")
        #expect(small == 0 && large > 1)
        _ = steps("add", "c", count: 50_000, reply: "NOT_STORED")
        _ = steps("append", "d", count: 50_000, reply: "STORED")
        let value = String(repeating: "b", count: 50_000) + String(repeating: "d", count: 50_000)
        let isWhole = client.ask("get key\r\n") == "VALUE key 0 100000\r\n\(value)\r\nEND\r\n"
        #expect(isWhole)
    }
}
