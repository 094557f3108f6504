import CacheNode
import CacheStore
import ClusterCore

// Clients that connect, write with `noreply` and close, as pymemcache does with a connection for each web request.

extension World {
    private static let visitMilliseconds: UInt64 = 2

    /// For so long, each visit stores a key of its own and increments a counter that all share.
    func visit(milliseconds: UInt64) {
        if visitCount == 0 {
            _ = leave("set visits 0 0 1 noreply\r\n0\r\n")
            run(milliseconds: 50)
        }
        for _ in 0..<(milliseconds / Self.visitMilliseconds) {
            if leave("set v\(visitCount) 0 0 1 noreply\r\n1\r\nincr visits 1 noreply\r\n") { visitCount += 1 }
            run(milliseconds: Self.visitMilliseconds)
        }
    }

    /// Fails unless all visits have taken effect.
    func checkVisits() {
        run(milliseconds: 500)
        let lost = (0..<visitCount).count { valueAtPrimary("v\($0)") == nil }
        if lost > 0 { fail("LOST: \(lost) of \(visitCount) writes with noreply") }
        let counted = valueAtPrimary("visits")
        if counted != "\(visitCount)" { fail("LOST: the counter of \(visitCount) visits is \(counted ?? "missing")") }
    }

    /// Returns false if no node takes clients.
    private func leave(_ requests: String) -> Bool {
        let client = Client(index: visitCount, seed: random.next())
        connect(client)
        guard let session = client.session else { return false }
        (client.input, client.isClosed, session.token) = (Array(requests.utf8), true, ClosedConnections.token)
        schedule(.clientInput(client, life: client.life), after: 1000)
        return true
    }

    private func valueAtPrimary(_ key: String) -> String? {
        // A store shows neither the key nor the value of an item on disk.
        guard options.load.disk == nil else { return valueByRequest(key) }
        let bytes = Array(key.utf8)
        let hash = KeyHash.hash(bytes)
        let slice = Slice.index(of: hash)
        for process in runningMembers {
            let (index, now) = (process.shards.index(of: slice), now(process))
            let value = process.shards.withShard(index) { shard -> [UInt8]? in
                guard shard.serves(slice) else { return nil }
                let item = bytes.withUnsafeBytes { shard.store.peek(hash: hash, key: $0, now: now) }
                return item?.isTombstone == false ? item?.value.array : nil
            }
            if let value { return String(decoding: value, as: UTF8.self) }
        }
        return nil
    }

    private func valueByRequest(_ key: String) -> String? {
        var value: String?
        _ = countFailures(of: 0..<1, expecting: .values) { _ in
            "get \(key)\r\n"
        } isGood: { _, answer, _ in
            if case .values(let values) = answer { value = values.first?.text }
            return true
        }
        return value
    }
}
