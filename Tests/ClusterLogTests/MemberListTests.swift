import ClusterCore
import Testing

@testable import ClusterLog

@Suite struct MemberListTests {
    @Test func `a lookup finds the newest generation of a node`() {
        let generations = [process(2, generation: 2), process(4), process(2)]
        let members = MemberList(own: node(1), generations.map { LogMember(nodeGeneration: $0) })
        #expect([1, 2, 3].map { members[node($0)]?.nodeGeneration } == [nil, generations[0], nil])
    }

    @Test func `a member has returned only if it was down in the same generation`() {
        let members = memberList(4, down: [2, 3])
        let newer = [process(2), process(3, generation: 2), process(4), process(5)].map {
            LogMember(nodeGeneration: $0)
        }
        #expect(members.returned(in: newer) == [node(2)] && members.liveOthers == [process(4)])
    }
}
