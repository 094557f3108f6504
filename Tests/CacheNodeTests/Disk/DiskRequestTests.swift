import ClusterCore
import PeerProtocol
import TestSupport
import Testing

@testable import CacheNode
@testable import CacheStore

/// Clients' requests for items on disk. PendingLookupTests has the reads that wait.
@Suite struct DiskRequestTests {
    /// A primary with a disk, and a client of it or of another node. The primary has `a`.
    private final class Rig {
        let disk = TestDisk()
        let primary: TestWorker
        let client: TestClient

        init(isForwarded: Bool = false) {
            primary = TestWorker(disk: disk)
            let slice = Slice.index(of: KeyHash.hash(Array("a".utf8)))
            let front = isForwarded ? TestWorker(others: [slice: PeerNumber(2)]) : primary
            if isForwarded { front.connect(2) }
            client = TestClient(front)
            #expect(TestClient(primary).ask("ms a 2 F5 T100 E77\r\n10\r\n") == "HD\r\n")
        }

        /// Delivers the requests and responses in flight, and returns the statuses of the responses.
        @discardableResult
        func exchange() throws -> [ReplyStatus] {
            let front = client.worker
            guard front !== primary else { return [] }
            return try primary.serveRequests(of: &front.turn).map { body in
                try body.withUnsafeBytes {
                    let response = try ResponseFrame($0)
                    front.plane.receive(response, from: PeerNumber(2), &front.turn)
                    return response.head.status
                }
            }
        }

        func finish() throws -> String {
            for _ in 0..<10 {
                client.worker.pass(0)
                try exchange()
                primary.finishDiskReads()
                client.pump()
            }
            return client.take()
        }

        func ask(_ text: String) throws -> String {
            client.send(text)
            return try finish()
        }
    }

    private static let writesThatRead = [
        "add a 0 0 1\r\nx", "replace a 1 0 1\r\nx", "append a 0 0 1\r\nx", "prepend a 0 0 1\r\nx",
        "cas a 0 0 1 77\r\nx",
        "cas a 0 0 1 78\r\nx", "incr a 5", "decr a 5", "touch a 50", "gats 50 a", "gat -1 a", "mg a v c T50",
        "mg a v R200",
        "ma a v D3", "ms a 1 C76 I\r\nx", "md a C77", "md a C78", "md a I T30", "md a x",
    ]

    @Test(.slow, arguments: [false, true])
    func `every write does to an item on disk what it does to one in memory`(isForwarded: Bool) throws {
        let (tested, twin) = (Rig(isForwarded: isForwarded), Rig(isForwarded: isForwarded))
        for write in Self.writesThatRead + ["set a 0 0 1\r\nx", "delete a", "ms a 1\r\nx", "md a"] {
            for rig in [tested, twin] { #expect(try rig.ask("ms a 2 F5 T100 E77\r\n10\r\n") == "HD\r\n") }
            tested.primary.demote(["a"])
            let before = tested.disk.readCount
            for request in [write + "\r\n", "mg a v f t c s\r\n"] {
                let (reply, wanted) = (try tested.ask(request), try twin.ask(request))
                #expect(reply == wanted && !wanted.isEmpty && !wanted.contains("ERROR"), "\(write)")
            }
            #expect(tested.disk.readCount - before == (Self.writesThatRead.contains(write) ? 1 : 0), "\(write)")
            #expect(tested.primary.plane.requestCount == 0 && tested.client.worker.plane.requestCount == 0)
        }
    }

    @Test func `a peer's write is returned after the promotion, and takes effect only when it comes again`() throws {
        let rig = Rig(isForwarded: true)
        // The first write to a node is returned anyway, with that node's time.
        #expect(try rig.ask("touch a 0\r\n") == "TOUCHED\r\n")
        rig.primary.demote(["a"])
        rig.client.send("incr a 1\r\n")
        #expect(try rig.exchange() == [])
        #expect(rig.primary.finishDiskReads() == 1)
        #expect(TestClient(rig.primary).ask("mg a v\r\n") == "VA 2\r\n10\r\n")
        #expect(try rig.exchange() == [.overtaken])
        #expect(try rig.finish() == "11\r\n")
    }

    @Test(arguments: [false, true])
    func `a write that waits for its item sees a delete that came meanwhile`(isForwarded: Bool) throws {
        let rig = Rig(isForwarded: isForwarded)
        rig.primary.demote(["a"])
        rig.client.send("append a 0 0 1\r\nx\r\nget a\r\n")
        try rig.exchange()
        #expect(TestClient(rig.primary).ask("delete a\r\n") == "DELETED\r\n")
        #expect(try rig.finish() == "NOT_STORED\r\nEND\r\n")
    }

    @Test(arguments: [false, true])
    func `later requests of a client see its write that has waited`(isForwarded: Bool) throws {
        let rig = Rig(isForwarded: isForwarded)
        rig.primary.demote(["a"])
        let reply = try rig.ask("incr a 1\r\nmg a v\r\nset a 0 0 1\r\n5\r\nincr a 1\r\n")
        #expect(reply == "11\r\nVA 2\r\n11\r\nSTORED\r\n6\r\n")
    }

    @Test func `a write outlasts the read timeout, and fails at its own without an effect`() throws {
        let rig = Rig()
        let configuration = rig.primary.plane.configuration
        rig.primary.demote(["a"])
        rig.client.send("incr a 1\r\n")
        let taken = rig.primary.plane.takeDiskRead(now: rig.primary.now.instant)
        let read = try #require(taken)
        for _ in 0..<(configuration.lookupMilliseconds / 10 + 10) { rig.primary.pass(10) }
        #expect(rig.client.take() == "")
        for _ in 0..<(configuration.requestMilliseconds / 10) { rig.primary.pass(10) }
        #expect(rig.client.take().hasPrefix("SERVER_ERROR"))
        rig.disk.finish(read) { rig.primary.plane.finishDiskRead($0, $1, &rig.primary.turn) }
        #expect(try rig.ask("mg a v\r\n") == "VA 2\r\n10\r\n")
    }

    @Test(arguments: [false, true])
    func `an unreadable item is gone for reads and writes`(isForwarded: Bool) throws {
        let rig = Rig(isForwarded: isForwarded)
        rig.disk.isUnreadable = true
        for (request, reply) in [("get a", "END"), ("incr a 1", "NOT_FOUND"), ("add a 0 0 1\r\nx", "STORED")] {
            #expect(try rig.ask("set a 0 0 1\r\n1\r\n") == "STORED\r\n")
            rig.primary.demote(["a"])
            #expect(try rig.ask(request + "\r\n") == reply + "\r\n")
            #expect(!rig.primary.isOnDisk("a"))
        }
    }

    @Test func `an item in the write buffer is read without the disk`() throws {
        let rig = Rig()
        rig.primary.demote(["a"], isWritten: false)
        #expect(try rig.ask("mg a v\r\nincr a 1\r\n") == "VA 2\r\n10\r\n11\r\n")
        #expect(rig.disk.readCount == 0)
    }

    @Test(arguments: [false, true])
    func `writes wait while the disk is behind, until it catches up or stalls`(catchesUp: Bool) throws {
        let rig = Rig()
        rig.disk.fallBehind(.high, now: rig.primary.now)
        rig.client.send("set b 0 0 1\r\nx\r\n")
        #expect(TestClient(rig.primary).ask("mg a v\r\ndelete a\r\n") == "VA 2\r\n10\r\nDELETED\r\n")
        for _ in 0..<50 { rig.primary.pass(10) }
        #expect(rig.client.take() == "")
        if catchesUp { rig.disk.writeAll(now: rig.primary.now) }
        for _ in 0..<(catchesUp ? 10 : 60) { rig.primary.pass(10) }
        #expect(rig.client.take() == "STORED\r\n")
    }

    @Test(arguments: [false, true])
    func `a listing has every key once, except for those that are unreadable`(isUnreadable: Bool) throws {
        let rig = Rig()
        let keys = (0..<1500).map { "key\($0)" }
        for key in keys { #expect(rig.client.ask("set \(key) 0 0 1\r\nx\r\n") == "STORED\r\n") }
        for start in stride(from: 300, to: keys.count, by: 300) {
            rig.primary.demote(Array(keys[start...].prefix(300)))
        }
        rig.disk.isUnreadable = isUnreadable
        var work = try #require(rig.primary.shards.makeDiskWork())
        var text = rig.client.ask("delete a\r\nlru_crawler mgdump all\r\n")
        for _ in 0..<1000 where rig.client.session.isListing {
            work.advance(rig.primary.shards, &rig.primary.turn)
            while let read = work.takeRead() { rig.disk.finish(read) { work.finishRead($0, $1) } }
            rig.primary.pass(10)
            rig.client.pump()
            text += rig.client.take()
        }
        let listed = text.split(whereSeparator: \.isWhitespace).filter { $0.hasPrefix("key") }.map(String.init)
        #expect(listed.sorted() == keys.prefix(isUnreadable ? 300 : .max).sorted())
        #expect(text.hasSuffix("EN\r\n"))
        #expect(rig.primary.isOnDisk("key300") != isUnreadable, "a listing promotes nothing")
    }
}
