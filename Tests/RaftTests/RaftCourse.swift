import ClusterCore
import Raft

/// One Raft node, and helpers that send it messages.
struct RaftCourse {
    static func id(_ number: UInt64) -> NodeID { NodeID(high: 0, low: number) }
    static func founding(_ voters: ClosedRange<UInt64>) -> StoredLog {
        StoredLog(.founding(voters: voters.map(id), state: [7]))
    }

    var raft: Raft
    var now = Instant(nanoseconds: 1 << 40)

    /// Node 1.
    init(_ stored: StoredLog = founding(1...3), configuration: RaftConfiguration = RaftConfiguration()) {
        raft = Raft(id: Self.id(1), configuration: configuration, stored: stored, now: now, randomSeed: 1)
    }

    /// Node 1 as the leader of term 2, whose first entry is committed.
    static func leading(
        _ voters: ClosedRange<UInt64> = 1...3,
        configuration: RaftConfiguration = RaftConfiguration()
    ) -> RaftCourse {
        var course = RaftCourse(founding(voters), configuration: configuration)
        _ = course.waitForElection()
        for isPreVote in [true, false] {
            for voter in voters.dropFirst() {
                _ = course.receive(.voteReply(isPreVote: isPreVote, isGranted: true), from: voter)
            }
            _ = course.stored()
        }
        for voter in voters.dropFirst() { _ = course.receive(.appended(received: 2, stored: 2), from: voter) }
        precondition(course.raft.isLeader && course.raft.commitIndex == 2, "not elected")
        return course
    }

    mutating func act<Result>(_ work: (inout Raft, Instant, inout [RaftEffect]) -> Result) -> (Result, [RaftEffect]) {
        var effects: [RaftEffect] = []
        let result = work(&raft, now, &effects)
        return (result, effects)
    }

    /// Delivers a message of the node's current term, or of `term`.
    mutating func receive(_ content: RaftMessage.Content, term: UInt64? = nil, from sender: UInt64) -> [RaftEffect] {
        let message = RaftMessage(term: term ?? raft.term, content: content)
        return act { raft, now, effects in
            raft.receive(message, from: Self.id(sender), now: now, effects: &effects)
        }.1
    }

    mutating func stored() -> [RaftEffect] { act { $0.stored(now: $1, effects: &$2) }.1 }

    mutating func wait(_ milliseconds: UInt64) -> [RaftEffect] {
        now = now.advanced(byMilliseconds: milliseconds)
        return act { $0.advance(to: $1, effects: &$2) }.1
    }

    mutating func waitForElection() -> [RaftEffect] { wait(300) }

    mutating func propose(_ command: [UInt8]) -> (ProposalAnswer, [RaftEffect]) {
        act { $0.propose(command, now: $1, effects: &$2) }
    }
}

extension [RaftEffect] {
    /// The messages sent to a node.
    func messages(to number: UInt64) -> [RaftMessage.Content] {
        compactMap { effect in
            if case .send(let message, let receiver) = effect, receiver == RaftCourse.id(number) {
                message.content
            } else {
                nil
            }
        }
    }

    var writes: [LogWrite] { compactMap { if case .store(let write) = $0 { write } else { nil } } }

    /// The indices of the entries to apply.
    var applied: [UInt64] { compactMap { if case .apply(_, let index) = $0 { index } else { nil } } }
}

extension RaftMessage.Content {
    /// The entries that the message carries.
    var segment: LogSegment? { if case .append(let segment, _) = self { segment } else { nil } }
}
