import ClusterCore
import Raft
import Testing

@testable import ClusterLog

@Suite struct FeedTests {
    private let entries = LogSegment(previousIndex: 1, entries: [LogEntry(term: 1, content: .leaderStart)])

    private func makeFeed(contact: NodeID? = nil) -> Feed {
        Feed(contact: contact, .small, random: Xoshiro256(seed: 1), now: at(0))
    }

    /// Nodes 1 to 5 vote, and only node 2 has answered.
    private func view(hasLease: Bool) -> Feed.View {
        var contacts = VoterContacts()
        contacts.note(node(2), now: at(0))
        return Feed.View(
            appliedIndex: 1,
            loggedVoters: voters(1, 2, 3, 4, 5).all,
            contacts: contacts,
            members: memberList(5),
            membersWithQuorum: [],
            isStarting: false,
            hasLease: hasLease
        )
    }

    @Test func `a node with a lease pulls only from a voter that answers`() {
        var feed = makeFeed()
        let pull = OutgoingMessage(.pull(after: 1, snapshotIndex: 0, snapshotBytes: 0), to: node(2))
        #expect(feed.pull(view(hasLease: true), now: at(0)) == [pull])
        #expect(feed.nextPull == at(500))
    }

    /// Otherwise two nodes that lost their votes during a partition would hear only from each other.
    @Test(arguments: [false, true])
    func `a node without a lease pulls from all voters, and follows one that has newer entries`(isSnapshot: Bool) {
        var feed = makeFeed()
        #expect(feed.pull(view(hasLease: false), now: at(0)).map(\.receiver) == voters(2, 3, 4, 5).all)
        let part = LogSnapshot(index: 2, term: 1, voters: voters(4), state: [1]).part(from: 0, bytesMax: 1)
        let isTaken =
            isSnapshot
            ? feed.assemble(part, from: node(4), appliedIndex: 1, now: at(0)) != nil
            : feed.accept(entries, from: node(4), appliedIndex: 1, ClusterPace(), now: at(0))
        #expect(isTaken && feed.source == node(4))
    }

    @Test func `a node without a log asks its contact, and then the voters that it names`() {
        var (feed, view) = (makeFeed(contact: node(3)), view(hasLease: false))
        (view.appliedIndex, view.loggedVoters, view.contacts) = (0, [], VoterContacts())
        #expect(feed.pull(view, now: at(0)).map(\.receiver) == [node(3)])
        feed.redirect(to: [node(5)], ClusterPace(), now: at(10))
        #expect(feed.nextPull == at(70))
        #expect(feed.pull(view, now: at(70)).map(\.receiver) == [node(5)])
    }

    @Test func `entries after a gap are refused`() {
        var feed = makeFeed()
        let isTaken = feed.accept(entries, from: node(2), appliedIndex: 0, ClusterPace(), now: at(0))
        #expect(!isTaken && feed.source == nil)
    }

    @Test func `all parts of a snapshot come from one voter`() {
        var feed = makeFeed()
        let snapshot = LogSnapshot(index: 9, term: 1, voters: voters(2), state: [1, 2, 3])
        func take(from byte: UInt64, of voter: UInt64) -> LogSnapshot? {
            feed.assemble(snapshot.part(from: byte, bytesMax: 2), from: node(voter), appliedIndex: 1, now: at(0))
        }
        #expect(take(from: 0, of: 2) == nil)
        feed.catchUp(with: node(3), now: at(0))
        let pull = OutgoingMessage(.pull(after: 1, snapshotIndex: 9, snapshotBytes: 2), to: node(2))
        #expect(feed.pull(view(hasLease: false), now: at(0)) == [pull])
        #expect(take(from: 2, of: 3) == nil)
        #expect(take(from: 2, of: 2) == snapshot)
    }

    @Test func `a source is replaced once it has missed a ping`() {
        var feed = makeFeed()
        let view = view(hasLease: true)
        _ = feed.pull(view, now: at(0))
        let pong = LeasePong(number: 1, voters: voters(2, 3, 4), leader: node(4))
        let sources = [299, 300].map { (time: UInt64) in
            feed.note(pong, from: node(3), view.contacts, view.members, isVoter: false, now: at(time))
            return feed.source
        }
        #expect(sources == [node(2), node(3)] && feed.nextPull == at(300))
    }
}
