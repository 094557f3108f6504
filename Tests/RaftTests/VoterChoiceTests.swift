import ClusterCore
import Testing

@testable import Raft

@Suite struct `The choice of voters` {
    private func ids(_ numbers: ClosedRange<UInt64>) -> [NodeID] { numbers.map(RaftCourse.id) }

    private func members(_ count: UInt64, gone: Set<UInt64> = [], zones: [String] = [""]) -> [VoterCandidate] {
        (1...count).map { number in
            let zone = zones[Int(number - 1) % zones.count]
            return VoterCandidate(
                id: RaftCourse.id(number),
                zone: zone,
                standing: gone.contains(number) ? .failed : .ready
            )
        }
    }

    @Test(arguments: [(1, 1), (2, 1), (3, 3), (4, 3), (5, 5), (6, 5), (24, 5)])
    func `the number of voters is odd`(count: UInt64, voters: UInt64) {
        #expect(VoterChoice.founding(ids(1...count).reversed()) == ids(1...voters))
        #expect(VoterChoice.next(after: ids(1...1), among: members(count)) == ids(1...voters))
    }

    @Test func `a lost voter is replaced if there is a candidate`() {
        let present = ids(1...3)
        #expect(VoterChoice.next(after: present, among: members(4, gone: [2])) == [1, 3, 4].map(RaftCourse.id))
        #expect(VoterChoice.next(after: present, among: members(3, gone: [2])) == present)
        #expect(VoterChoice.next(after: present, among: members(3, gone: [2, 3])) == present)
        // Of five voters, only the three healthy ones remain.
        #expect(VoterChoice.next(after: ids(1...5), among: members(5, gone: [1, 2])) == ids(3...5))
        // A node that has left is no longer a member.
        #expect(VoterChoice.next(after: present, among: members(2)) == ids(1...1))
        #expect(VoterChoice.next(after: present, among: []) == present)
    }

    @Test func `a new member does not become a voter at once`() {
        var members = members(3)
        members[2].standing = .joining
        #expect(VoterChoice.next(after: ids(1...1), among: members) == ids(1...1))
    }

    /// Members are numbered from 1, and the first `voters` of them vote.
    private func next(_ voters: UInt64, _ standings: [VoterCandidate.Standing], leader: UInt64 = 1) -> [NodeID] {
        let members = zip(ids(1...9), standings).map { VoterCandidate(id: $0, standing: $1) }
        return VoterChoice.next(after: ids(1...voters), among: members, leader: RaftCourse.id(leader))
    }

    @Test(arguments: [VoterCandidate.Standing.relapsing, .joining, .doubtful, .unfit, .draining, .failed])
    func `only ready members count when the voters grow`(other: VoterCandidate.Standing) {
        #expect(next(3, [.ready, .ready, .ready, .ready, other]) == ids(1...3))
    }

    @Test func `a voter in doubt keeps its vote, and does not count when the voters grow`() {
        #expect(next(3, [.doubtful, .ready, .ready, .ready, .ready]) == ids(1...3))
        #expect(next(5, [.doubtful, .ready, .ready, .ready, .ready]) == ids(1...5))
    }

    @Test func `a joiner takes any vacant vote, and a relapsing member only the third`() {
        #expect(next(5, [.failed, .ready, .ready, .ready, .ready, .joining]) == ids(2...6))
        #expect(next(5, [.failed, .ready, .ready, .ready, .ready, .relapsing]) == ids(2...4))
        #expect(next(3, [.failed, .ready, .ready, .relapsing]) == ids(2...4))
    }

    @Test func `three voters stay while a third member is about to be able to vote`() {
        let members = zip(ids(2...4), [.ready, .ready, .doubtful]).map { VoterCandidate(id: $0, standing: $1) }
        #expect(VoterChoice.next(after: ids(1...3), among: members) == ids(1...3))
    }

    @Test func `a drain does not leave three voters without a quorum`() {
        #expect(next(3, [.ready, .draining, .failed]) == ids(1...1))
        #expect(next(3, [.ready, .unfit, .failed]) == ids(1...3))
        #expect(next(3, [.ready, .draining, .ready]) == ids(1...3))
    }

    @Test func `the leader stays a voter when the voters shrink`() {
        #expect(next(5, [.failed, .ready, .ready, .ready, .ready], leader: 5).contains(RaftCourse.id(5)))
    }

    @Test func `zones are distinct where there are enough`() {
        let members =
            members(6, zones: ["a", "a", "b", "b", "c", "c"]).dropLast(2) + [
                VoterCandidate(id: RaftCourse.id(9), zone: "c")
            ]
        let voters = VoterChoice.next(after: ids(1...3), among: Array(members.dropFirst()))
        #expect(voters.count == 3 && voters.contains(RaftCourse.id(9)))
    }

    @Test func `the choice is stable while the members are unchanged`() {
        var random = Xoshiro256(seed: 4)
        let others: [VoterCandidate.Standing] = [.joining, .relapsing, .doubtful, .unfit, .draining, .failed]
        for round in 0..<2000 {
            let members = (1...UInt64.random(in: 1...9, using: &random)).map { number in
                VoterCandidate(
                    id: RaftCourse.id(number),
                    zone: ["", "a", "b", "c"].randomElement(using: &random) ?? "",
                    standing: Bool.random(using: &random) ? .ready : others.randomElement(using: &random) ?? .ready
                )
            }
            let present = members.map(\.id).filter { _ in Bool.random(using: &random) }
            let chosen = VoterChoice.next(after: present, among: members)
            #expect(
                VoterChoice.next(after: chosen, among: members.shuffled(using: &random)) == chosen,
                "round \(round)"
            )
            #expect(chosen.isEmpty || chosen.count % 2 == 1 || chosen == present)
        }
    }
}
