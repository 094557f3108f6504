import Accounts
import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

@Suite final class UserFeedTests {
    private static let (shop, blog) = (
        CredentialRecord(.user, line: "shop shop read -"), CredentialRecord(.user, line: "blog blog read -")
    )

    private let node = TestWorker()
    private var feed = UserFeed()
    private var list = ApplicationList(credentials: [shop, blog, CredentialRecord(.token, line: "t shop x")], began: 5)

    private func link(_ number: UInt32, level: UInt64?, follows: Bool = false) throws -> GatewayLink {
        let key = try GatewayKey(
            name: "web",
            tenants: "shop",
            rights: "read",
            material: Array(repeating: 1, count: GatewayKey.bytes)
        )
        let worker = follows ? GatewayLink.topologyWorker : 0
        var hello = Hello(
            clusterName: "c",
            node: NodeID(high: 9, low: 9),
            generation: 1,
            lane: .gateway,
            worker: worker
        )
        hello.accessLevel = level
        return GatewayLink(number: number, hello, access: GatewayAccess(key), itemBytesMax: 1 << 20)
    }

    /// Returns what a following gateway is sent.
    private func adopt(isPatient: Bool = true) throws -> (part: ApplicationList, level: UInt64) {
        feed.open(try link(99, level: 0, follows: true), &node.turn)
        node.turn.removeAll()
        feed.adopt(list, isPatient: isPatient, &node.turn)
        let (_, body, _) = try #require(try Frame.next(in: node.turn.bytes.bytes))
        guard case .users(let part, let level) = try GatewayNews(body) else { throw MalformedBytes() }
        return (part, level)
    }

    private func revoke() { list.merge(list.change(revoking: [Self.shop], unixMilliseconds: 0)) }

    @Test func `a gateway gets the users of its tenant only, and takes no revoked one back`() throws {
        let first = try adopt().part
        #expect(first.credentials == [Self.shop])
        revoke()
        var kept = try adopt().part
        kept.follow(first)
        #expect(kept.admitted.isEmpty)
        kept.merge(ApplicationList(credentials: [Self.blog]))
        kept.follow(ApplicationList(credentials: [Self.shop], began: 900))
        #expect(kept.admitted.isEmpty, "a cluster that has begun anew does not know the blog")
        kept.merge(ApplicationList(credentials: [Self.blog]))
        kept.follow(first)
        #expect(kept.admitted.isEmpty, "nor does the earlier cluster, when the gateway returns to it")
    }

    @Test func `a change waits for the links that confirm, and closes the others`() throws {
        let (before, now) = (try adopt().level, node.turn.now.instant)
        for (number, level) in [(1, before), (2, before), (3, nil)] as [(UInt32, UInt64?)] {
            feed.open(try link(number, level: level), &node.turn)
        }
        revoke()
        let after = try adopt().level
        feed.note(after, on: 1, now: now)
        #expect(!feed.isSettled && feed.overdue(now: now).isEmpty && feed.overdue(now: feed.nextDeadline) == [2])
        #expect(try feed.admits(link(4, level: before)) && !feed.admits(link(4, level: before - 1)))
        feed.end(2)
        #expect(try feed.isSettled && !feed.admits(link(4, level: before)) && feed.admits(link(4, level: after)))
    }

    @Test func `a higher level does not count, because it may lack a revocation`() throws {
        let (before, now) = (try adopt().level, node.turn.now.instant)
        feed.open(try link(1, level: before), &node.turn)
        revoke()
        let after = try adopt().level
        feed.note(after + 1, on: 1, now: now)
        #expect(try feed.overdue(now: feed.nextDeadline) == [1] && !feed.admits(link(2, level: after + 1)))
        feed.note(after, on: 1, now: now)
        #expect(feed.isSettled)
    }

    @Test func `a node that had no lease closes outdated links at once`() throws {
        feed.open(try link(1, level: 0), &node.turn)
        _ = try adopt(isPatient: false)
        #expect(feed.overdue(now: node.turn.now.instant) == [1])
    }
}
