import Accounts
import CacheNode
import CacheStore
import ClusterCore
import PeerProtocol
import Testing

@testable import ClusterControl

@Suite struct ApplicationTests {
    private static let shop = ApplicationRecord(takingOver: "shop")
    private static var removed: ApplicationRecord {
        var record = shop
        record.remove(unixMilliseconds: 5)
        return record
    }

    @Test func `a node proposes what the log lacks until the log has it, and again after its loss`() {
        let list = ApplicationList([Self.removed])
        var tracker = ApplicationTracker(stored: list)
        var call = ControlCall(now: .at(1))
        let hasChanged = tracker.follow(logged: ApplicationList(), local: LocalAccess(), &call)
        #expect(!hasChanged && tracker.list == list)
        #expect([1, 2, 1001].map { tracker.takeProposal(now: .at($0)) } == [list, nil, list])
        _ = tracker.follow(logged: list, local: LocalAccess(), &call)
        #expect(tracker.takeProposal(now: .at(9000)) == nil)
        _ = tracker.follow(logged: ApplicationList(), local: LocalAccess(), &call)
        #expect(tracker.takeProposal(now: .at(9000)) == list)
    }

    @Test func `a large list is proposed in parts, and its beginning last`() throws {
        let line = String(repeating: "x", count: 6000)
        let list = ApplicationList(
            credentials: (0..<100).map { CredentialRecord(id: $0, .user, scope: "-", line: line) },
            began: 5
        )
        var (tracker, logged) = (ApplicationTracker(stored: list), ApplicationList())
        var call = ControlCall(now: .at(1))
        for second in 1...5 as ClosedRange<UInt64> {
            #expect(!logged.hasBegun)
            _ = tracker.follow(logged: logged, local: LocalAccess(), &call)
            let part = tracker.takeProposal(now: .at(second * 1000)) ?? ApplicationList()
            #expect(part.encoded.count < 200_000)
            logged.merge(part)
        }
        #expect(logged == list)
    }

    @Test func `a change of credentials is refused with its cause`() throws {
        var local = LocalAccess()
        (local.needsLogin, local.files[.user]) = (true, try LocalAccess.File("ann - read -", .user, isFormer: false))
        let list = ApplicationList(
            [Self.removed],
            credentials: [CredentialRecord(.user, line: "bob - read -")],
            began: 9
        )
        func refusal(_ change: CredentialChange) -> String {
            do {
                _ = try change.records(in: list, beside: local, unixMilliseconds: 9)
                return ""
            } catch {
                return error.description
            }
        }
        #expect(
            refusal(.add(.user, line: "eve - read -")) == "" && refusal(.revoke(ids: [list.credentials[0].id])) == ""
        )
        #expect(refusal(.add(.user, line: "default - read -")).contains("file"))
        #expect(refusal(.add(.user, line: "bob - write -")).contains("same tenant and rights"))
        #expect(refusal(.add(.user, line: "eve shop read -")).contains("is removed"))
        #expect(refusal(.add(.user, line: "eve - read -\nfay - read -")).contains("one line"))
        #expect(refusal(.revoke(ids: [7])).contains("no credential"))
    }

    @Test func `a node without a quorum changes no credential`() {
        var cluster = ClusterState.sample()
        do {
            _ = try cluster.change(.revoke(ids: [7]), now: .at(1))
            Issue.record("the change was made")
        } catch {
            #expect(error.description.contains("no quorum"))
        }
    }

    @Test func `a node confirms a record only when its shell has applied it`() {
        var cluster = ClusterState.sample()
        var call = ControlCall(now: .at(1))
        func isConfirmed() -> Bool {
            cluster.receive(ApplicationList([Self.removed]), wantsConfirmation: true, from: PeerNumber(2), &call.turn)
            _ = cluster.followApplications(&call)
            return !call.turn.sends.isEmpty
        }
        let before = [isConfirmed(), isConfirmed()]
        cluster.applications.noteApplied(number: 1)
        let after = isConfirmed()
        #expect(before == [false, false] && after)
    }

    @Test func `a node with applications accepts no clients before the log has its generation`() {
        var cluster = ClusterState.sample()
        let before = cluster.awaitsApplications
        cluster.applications.merge(ApplicationList([Self.shop]))
        let after = cluster.awaitsApplications
        #expect(!before && after)
    }

    @Test func `the flush waits for this node and for every generation that may hold a lease`() {
        var flusher = ConfirmationRound()
        let (record, node) = (Self.removed, NodeID(high: 0, low: 2))
        let (old, new) = (NodeGeneration(node: node, generation: 1), NodeGeneration(node: node, generation: 2))
        func action(at time: UInt64, isApplied: Bool = true) -> ConfirmationRound.Action? {
            flusher.advance(due: ApplicationList([record]), awaited: [old], isApplied: isApplied, now: .at(time))
        }
        #expect([action(at: 1), action(at: 2)] == [.ask, nil])
        flusher.noteConfirmation(ApplicationList([record]).digest, from: new)
        flusher.noteConfirmation(ApplicationList([Self.shop]).digest, from: old)
        #expect(action(at: 100) == .ask)
        flusher.noteConfirmation(ApplicationList([record]).digest, from: old)
        #expect(
            [action(at: 200, isApplied: false), action(at: 300), action(at: 900)] == [
                .ask, .complete, nil,
            ]
        )
        flusher.noteFailedFlush(of: record, now: .at(1000))
        #expect([action(at: 1100), action(at: 1500)] == [nil, .complete])
    }

    @Test func `a change is refused with its cause`() throws {
        let reserved = try Reservations([Reservation(.prefix("p"), permille: 800)])
        func refusal(_ action: ApplicationChange.Action, _ name: String, permille: Int? = nil) -> String {
            var change = ApplicationChange(action, name)
            change.permille = permille
            do {
                _ = try change.record(in: ApplicationList([Self.shop]), reservations: reserved, unixMilliseconds: 9)
                return ""
            } catch {
                return error.description
            }
        }
        #expect(refusal(.add(.init(), port: 1), "shop").hasPrefix("the application shop exists"))
        #expect(refusal(.set, "blog").hasPrefix("the cluster has no application"))
        #expect(refusal(.remove, "blog").hasPrefix("the cluster has no application"))
        #expect(refusal(.set, "shop", permille: 180).hasPrefix("18% cannot be reserved"))
        #expect(refusal(.set, "shop", permille: 170) == "")
    }

    @Test func `default shares end at a disk tier without a warning`() {
        var (tracker, peers) = (ReservationTracker(), PeerTable.sample(members: 2))
        var call = ControlCall(now: .at(1))
        let settings = ControlConfiguration().ownSettings
        func counts() -> [Int] {
            tracker.advance(settings, ApplicationList([Self.shop]), peers, .all, &call)
            return exchange(&call.effects, with: []).map {
                if case .command(.reservations(let map)) = $0 { map.reservations.list.count } else { -1 }
            }
        }
        let before = [counts(), counts()]
        peers.note(diskTier: DiskTierReport(sizeBytes: 1 << 30))
        let after = counts()
        #expect(before == [[2], []] && after == [0])
    }

    @Test func `cache-aside prefixes are stored with the record, and are refused if all keys are sessions`() throws {
        var change = ApplicationChange(.set, "shop")
        change.cacheAside = ["*", "page:"]
        let record = try change.record(
            in: ApplicationList([Self.shop]),
            reservations: Reservations(),
            unixMilliseconds: 9
        )
        let list = ApplicationList([record])
        #expect(ApplicationList(encoded: list.encoded)?.cacheAside.map(\.prefixes) == [["*", "page:"]])
        var other = ApplicationChange(.set, "shop")
        other.sessions = .all
        let refused = try? other.record(in: list, reservations: Reservations(), unixMilliseconds: 10)
        #expect(refused == nil)
    }
}
