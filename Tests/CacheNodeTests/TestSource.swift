import ClusterCore

@testable import CacheNode

/// A source whose keys are pending until the test says otherwise.
final class TestSource: ItemSource {
    var pending: Set<String> = []
    private(set) var fetched: [String] = []

    init(_ shards: ShardTable) { shards.withEach { $0.attach(self) } }

    func isPending(hash: UInt64, key: UnsafeRawBufferPointer) -> Bool {
        pending.contains(String(decoding: key, as: UTF8.self))
    }

    func fetch(hash: UInt64, key: UnsafeRawBufferPointer, for worker: UInt16) {
        fetched.append(String(decoding: key, as: UTF8.self))
    }
}
