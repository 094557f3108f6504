import ClusterCore
import Membership
import PeerProtocol
import Raft
import Testing

@testable import ClusterControl

@Suite struct RecoveryStateTests {
    private func noteLease(_ state: inout RecoveryState, hash: UInt64, members: [UInt32]) -> Bool {
        let basis = RecoveryState.Basis(membersHash: hash, voters: VoterLists([]), clusterID: 9)
        return state.noteLease(basis, own: MemberRecord.sample(1).id, members: members.map(MemberRecord.sample))
    }

    @Test func `a forced bootstrap is due once, after a wait`() {
        var state = RecoveryState(memory: ClusterMemory())
        state.scheduleForcedBootstrap(now: .at(0))
        let due = [1499, 1500, 1501].map { state.takeForcedBootstrap(now: .at($0)) }
        #expect(due == [false, true, false])
    }

    @Test func `a lease cancels a forced bootstrap`() {
        var state = RecoveryState(memory: ClusterMemory())
        state.scheduleForcedBootstrap(now: .at(0))
        _ = noteLease(&state, hash: 1, members: [1])
        let isDue = state.takeForcedBootstrap(now: .at(2000))
        #expect(!isDue)
    }

    @Test func `the other members are stored only when they have changed`() {
        var state = RecoveryState(memory: ClusterMemory())
        let stored = [
            noteLease(&state, hash: 1, members: [1, 2]), noteLease(&state, hash: 2, members: [1, 2]),
            noteLease(&state, hash: 3, members: [1, 2, 3]),
        ]
        #expect(stored == [true, false, true])
        #expect(state.memory.members?.map(\.label) == ["n2", "n3"])
    }

    @Test func `an older upgrade hold does not replace a newer one`() {
        var state = RecoveryState(memory: ClusterMemory())
        let adopted = [2, 1].map { state.adopt(UpgradeHold(serial: $0, version: 1)) }
        #expect(adopted == [true, false])
    }

    @Test func `without a lease, the log may not recover while a remembered member is missing`() {
        var memory = ClusterMemory()
        memory.remember([.sample(2)]) { _ in true }
        var (blank, former) = (RecoveryState(memory: ClusterMemory()), RecoveryState(memory: memory))
        var call = ControlCall(now: .at(1))
        let mayRecover = [blank.accountForMembers(.sample(), &call), former.accountForMembers(.sample(), &call)]
        #expect(mayRecover == [true, false])
    }
}
