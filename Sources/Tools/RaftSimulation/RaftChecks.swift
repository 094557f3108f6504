import ClusterCore
import Raft

/// Raft's safety invariants, checked at every step. It inspects disks and effects, and computes quorums independently.
struct RaftChecks {
    private struct EntryID: Hashable {
        var index: UInt64
        var term: UInt64
    }

    private struct Voter: Hashable {
        var id: NodeID
        var term: UInt64
    }

    /// The first thing that went wrong.
    private(set) var breach: String?
    private var committed: [LogEntry] = []
    /// The term of the leader that committed each of them.
    private var committedIn: [UInt64] = []
    private var leaders: [UInt64: NodeID] = [:]
    /// The first vote that each voter persisted in each term.
    private var votes: [Voter: NodeID] = [:]
    private var entries: [EntryID: (previousTerm: UInt64, entry: LogEntry)] = [:]

    init() {}

    init(founding: LogSnapshot) {
        committed = [LogEntry(term: founding.term, content: .voters(founding.voters))]
        committedIn = [founding.term]
    }

    var committedCount: UInt64 { UInt64(committed.count) }

    mutating func expect(_ isFine: Bool, _ text: StaticString, _ number: UInt64) {
        if !isFine, breach == nil { breach = "\(text) \(number)" }
    }

    /// The state of a snapshot follows from its index, so that parts of two snapshots cannot be mixed unseen.
    static func state(through index: UInt64) -> [UInt8] {
        (0..<(40 + index % 30)).map { UInt8(truncatingIfNeeded: index &* 31 &+ $0) }
    }

    private func isMajority(_ lists: VoterLists, _ isIncluded: (NodeID) -> Bool) -> Bool {
        for list in [lists.current, lists.next ?? lists.current] {
            var count = 0
            for voter in list where isIncluded(voter) { count += 1 }
            if count <= list.count / 2 { return false }
        }
        return true
    }

    mutating func note(ballot: Ballot, of voter: NodeID) {
        guard let vote = ballot.vote else { return }
        let key = Voter(id: voter, term: ballot.term)
        if votes[key] == nil { votes[key] = vote }
    }

    /// Each term has one leader, elected by majorities of its newest voter lists, and with all committed entries.
    mutating func note(leader: Raft) {
        let term = leader.term
        if let known = leaders[term] {
            expect(known == leader.id, "two leaders in term", term)
            return
        }
        leaders[term] = leader.id
        let isElected = isMajority(leader.newestVoters) { votes[Voter(id: $0, term: term)] == leader.id }
        expect(isElected, "no majority elected the leader of term", term)
        // Votes may arrive late, when a higher term has committed more already.
        let count = committedIn.lastIndex { $0 < term }.map { UInt64($0) + 1 } ?? 0
        let hasLast = leader.commitIndex >= count || leader.term(at: count) == committed[Int(count) - 1].term
        expect(hasLast, "what is committed is lacking at the leader of term", term)
    }

    /// Log matching: index and term identify an entry and its predecessor, so logs that share it agree up to there.
    mutating func note(_ write: LogWrite) {
        guard let segment = write.segment else { return }
        var previousTerm = segment.previousTerm
        for (offset, entry) in segment.entries.enumerated() {
            let place = EntryID(index: segment.previousIndex + UInt64(offset) + 1, term: entry.term)
            if let known = entries[place] {
                let isSame = known.previousTerm == previousTerm && known.entry == entry
                expect(isSame, "logs differ before equal entries at", place.index)
            } else {
                entries[place] = (previousTerm, entry)
            }
            previousTerm = entry.term
        }
    }

    /// A committed entry never changes, even if all nodes lost power now: given the state on the disks, no node that
    /// lacks it could win an election.
    mutating func note(committed entry: LogEntry, at index: UInt64, by raft: Raft, disks nodes: [RaftSimulation.Node]) {
        if index <= committedCount {
            expect(committed[Int(index) - 1] == entry, "committed, and another now, is entry", index)
            return
        }
        expect(index == committedCount + 1, "committed before the ones before it is entry", index)
        committed.append(entry)
        committedIn.append(raft.term)
        for candidate in nodes {
            let disk = candidate.disk
            if disk.snapshot.index >= index || disk.segment.term(at: index) == entry.term { continue }
            let last = (disk.segment.lastTerm, disk.segment.lastIndex)
            let canWin = isMajority(disk.newestVoters) { voter in
                guard let other = nodes.first(where: { $0.id == voter })?.disk.segment else { return false }
                return (other.lastTerm, other.lastIndex) <= last
            }
            expect(!canWin, "committed, and lost if the power went now, is entry", index)
        }
    }

    mutating func note(restored snapshot: LogSnapshot) {
        guard snapshot.index <= committedCount else {
            expect(false, "not all is committed in the snapshot up to", snapshot.index)
            return
        }
        expect(
            committed[Int(snapshot.index) - 1].term == snapshot.term,
            "of another history is the snapshot up to",
            snapshot.index
        )
        let state = snapshot.index == 1 ? [] : Self.state(through: snapshot.index)
        expect(snapshot.state == state, "damaged is the state of the snapshot up to", snapshot.index)
    }
}

extension StoredLog {
    fileprivate var newestVoters: VoterLists {
        for entry in segment.entries.reversed() {
            if case .voters(let lists) = entry.content { return lists }
        }
        return snapshot.voters
    }
}
