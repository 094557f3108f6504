import Accounts
import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

/// The operations that a node permits a gateway.
@Suite final class GatewayLinkTests {
    private let node = TestWorker()
    private var feed = TopologyFeed()

    private func link(tenants: String = "shop", rights: String = "read,write,flush,list") throws -> GatewayLink {
        let material = [UInt8](repeating: 1, count: GatewayKey.bytes)
        let key = try GatewayKey(name: "web", tenants: tenants, rights: rights, material: material)
        let hello = Hello(clusterName: "c", node: NodeID(high: 9, low: 9), generation: 1, lane: .gateway, worker: 0)
        return GatewayLink(number: 8, hello, access: GatewayAccess(key), itemBytesMax: 1 << 20)
    }

    private func key(of tenant: String?) -> [UInt8] {
        (tenant.map { StoredKey.prefix(of: StoredKey.number(ofTenant: $0)) } ?? []) + Array("k".utf8)
    }

    private func request(_ verb: RequestFrame.Verb, _ key: [UInt8], _ value: [UInt8] = []) -> [UInt8] {
        var buffer = ByteBuffer()
        // A flush names a tenant, and no key.
        key.dropLast(verb == .flush ? 1 : 0).withUnsafeBytes { key in
            value.withUnsafeBytes {
                RequestFrame(id: 1, epoch: 1, verb: verb, key: key, value: $0).append(to: &buffer)
            }
        }
        return buffer.array()
    }

    /// Returns how many bytes the node has taken.
    @discardableResult
    private func send(_ bytes: [UInt8], on link: GatewayLink, roomBytes: Int = 1 << 30) throws -> Int {
        var link = link
        node.turn.removeAll()
        return try bytes.withUnsafeBytes { try link.receive($0, roomBytes: roomBytes, &node.plane, &feed, &node.turn) }
    }

    private func status(_ bytes: [UInt8], on link: GatewayLink) throws -> ReplyStatus {
        try send(bytes, on: link)
        let (_, body, _) = try #require(try Frame.next(in: node.turn.bytes.bytes))
        return try ResponseFrame(body).head.status
    }

    @Test func `every frame but a request closes the link, the key ring's and the log's too`() throws {
        for kind in UInt8.min...UInt8.max where ![.request, .topologyRequest].contains(Frame.Kind(rawValue: kind)) {
            #expect(throws: MalformedBytes.self) { try self.send([2, 0, 0, 0, kind, 0], on: self.link()) }
            #expect(node.turn.bytes.count == 0)
        }
    }

    @Test(arguments: ["blog", nil])
    func `no verb reaches another tenant`(_ tenant: String?) throws {
        let (all, key) = (try link(tenants: "*"), key(of: tenant))
        #expect(try status(request(.set, key, [49]), on: all) == .stored)
        for verb in RequestFrame.Verb.allCases where verb != .list {
            #expect(try status(request(verb, key), on: link()) == .denied, "\(verb)")
        }
        #expect(try status(request(.flush, []), on: link()) == .denied)
        var listing = ByteBuffer()
        let number = tenant.map(StoredKey.number(ofTenant:)) ?? 0
        ListingRequest(tenant: number, bytesMax: 100, position: 0, slices: [0]).append(to: &listing)
        #expect(try status(request(.list, [], listing.array()), on: link()) == .denied)
        #expect(try status(request(.get, key), on: all) == .hit)
    }

    @Test func `a key that may only read changes nothing, and one that may only write reads nothing`() throws {
        let key = key(of: "shop")
        #expect(try status(request(.set, key, [49]), on: link(rights: "write")) == .stored)
        for verb: RequestFrame.Verb in [.get, .getAndTouch, .metaGet, .inspect, .increment, .flush] {
            #expect(try status(request(verb, key), on: link(rights: "write")) == .denied, "\(verb)")
        }
        for verb: RequestFrame.Verb in [.set, .append, .touch, .getAndTouch, .delete, .discard, .decrement, .flush] {
            #expect(try status(request(verb, key), on: link(rights: "read")) == .denied, "\(verb)")
        }
        #expect(try status(request(.get, key), on: link(rights: "read")) == .hit)
    }

    @Test func `requests wait while the link's responses fill its room`() throws {
        try send(request(.set, key(of: "shop"), Array(repeating: 1, count: 1000)), on: link())
        let get = request(.get, key(of: "shop"))
        #expect(try send(Array(repeatElement(get, count: 10).joined()), on: link(), roomBytes: 2500) == 3 * get.count)
    }

    @Test func `damaged requests neither crash the node nor reach another tenant`() throws {
        let seed = UInt64.random(in: 0...UInt64.max)
        print("seed \(seed)")
        var random = Xoshiro256(seed: seed)
        let (all, own, other) = (try link(tenants: "*"), try link(), key(of: "blog"))
        try send(request(.set, other, Array("secret".utf8)), on: all)
        for _ in 0..<30_000 {
            let verb = try #require(RequestFrame.Verb.allCases.randomElement(using: &random))
            let value = (0..<Int.random(in: 0...30, using: &random)).map { _ in UInt8.random(in: 0...3, using: &random)
            }
            var bytes = request(verb, Bool.random(using: &random) ? other : key(of: "shop"), value)
            for _ in 0..<Int.random(in: 1...6, using: &random) {
                bytes[Int.random(in: Frame.headerBytes..<bytes.count, using: &random)] =
                    [0, 1, 0x7f, 0x80, 0xff, UInt8.random(in: 0...255, using: &random)].randomElement(using: &random)
                    ?? 0
            }
            _ = try? send(bytes, on: own)
            try #require(!String(decoding: node.turn.bytes.bytes, as: UTF8.self).contains("secret"), "seed \(seed)")
        }
        #expect(try status(request(.get, other), on: all) == .hit, "seed \(seed)")
    }

    @Test func `a key that may read but not list passes the trial for watch, which returns no key`() throws {
        let (reader, stored) = (try link(rights: "read"), key(of: "shop"))
        try send(request(.set, stored, [49]), on: link())
        func listing(bytesMax: Int) -> [UInt8] {
            var buffer = ByteBuffer()
            let (tenant, slice) = (StoredKey.number(ofTenant: "shop"), Slice.index(of: KeyHash.hash(stored)))
            ListingRequest(tenant: tenant, bytesMax: bytesMax, position: 0, slices: [slice]).append(to: &buffer)
            return request(.list, [], buffer.array())
        }
        let trial = listing(bytesMax: ListingRequest.trialBytes)
        #expect(try status(listing(bytesMax: 2), on: reader) == .denied)
        #expect(try status(trial, on: link(rights: "write,list")) == .denied)
        #expect(try status(trial, on: link(tenants: "blog")) == .denied)
        #expect(try status(trial, on: reader) == .done)
        let (_, body, _) = try #require(try Frame.next(in: node.turn.bytes.bytes))
        #expect(try ResponseFrame(body).value.isEmpty)
    }
}
