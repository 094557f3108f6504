import ClusterCore
import SliceTable
import Testing

@testable import ClusterLog

@Suite struct BranchingTests {
    /// Node 1 is the primary of slices 0 to 3, and node 2 has their replicas and the only copy of the others.
    private let view = Branching.View(
        own: process(1),
        table: makeTable(.assign(0..<4, to: 1, 2), .assign(4..<16, to: 2)),
        appliedIndex: 3,
        members: memberList(2)
    )
    private let silence = Branching.Voters(
        isQuorumHeard: false,
        hasLease: false,
        isRegistered: true,
        isSavedVoterAwaited: false,
        silent: [node(2)]
    )

    private func makeBranching() -> Branching {
        var configuration = ClusterLogConfiguration.small
        configuration.branchMilliseconds = 3000
        return Branching(configuration, now: at(0))
    }

    /// The first time in that range, in steps of 100 ms, at which the node forks.
    private func forkTime(_ branching: inout Branching, in times: ClosedRange<UInt64>) -> UInt64? {
        stride(from: times.lowerBound, through: times.upperBound, by: 100)
            .first { branching.advance(to: at($0), view, silence).forks }
    }

    @Test func `a node without a quorum announces that at half time, and then forks`() {
        var branching = makeBranching()
        #expect(forkTime(&branching, in: 0...1500) == nil)
        let report = OutgoingMessage(.lonely(appliedIndex: 3), to: node(2))
        #expect(branching.advance(to: at(1600), view, silence).messages == [report])
        #expect(forkTime(&branching, in: 1700...9000) == 3000)
        #expect(branching.silentVoters == [node(2)])
    }

    @Test(arguments: [(1000, false, 3000), (2900, false, 3200), (2900, true, 5900)] as [(UInt64, Bool, UInt64)])
    func `a contact restarts the wait only if it restores service`(time: UInt64, isRegistered: Bool, forksAt: UInt64) {
        var (branching, contact) = (makeBranching(), silence)
        (contact.isQuorumHeard, contact.hasLease) = (true, true)
        _ = branching.advance(to: at(0), view, contact)
        #expect(forkTime(&branching, in: 100...(time - 100)) == nil)
        contact.isRegistered = isRegistered
        #expect(!branching.advance(to: at(time), view, contact).forks)
        #expect(forkTime(&branching, in: (time + 100)...9000) == forksAt)
    }

    @Test func `a node that may not fork never does`() {
        var branching = makeBranching()
        branching.mayBranch = false
        #expect(forkTime(&branching, in: 0...9000) == nil)
    }

    @Test func `a better candidate delays the fork, and keeps its generation while it reports`() {
        var branching = makeBranching()
        _ = forkTime(&branching, in: 0...2900)
        branching.noteLonely(process(2), isBetter: true, now: at(2900))
        #expect(!branching.forkedTable(view, emptied: [], now: at(3000)).hasEnded(process(2)))
        #expect(forkTime(&branching, in: 3000...9000) == 3900)
        #expect(branching.forkedTable(view, emptied: [], now: at(3900)).hasEnded(process(2)))
    }

    @Test func `a pause that outlasts the lease starts an inquiry, which only its own answer ends`() {
        var branching = makeBranching()
        branching.notePause(milliseconds: 699, view, now: at(0))
        #expect(!branching.isInquiring)
        branching.notePause(milliseconds: 700, view, now: at(0))
        branching.noteAnswer(to: 2, from: node(2))
        #expect(branching.advance(to: at(0), view, silence).messages == [OutgoingMessage(.inquiry(1), to: node(2))])
        branching.noteAnswer(to: 1, from: node(2))
        _ = branching.advance(to: at(100), view, silence)
        #expect(!branching.isInquiring)
    }

    @Test func `a fork after a long pause empties the slices that this node served`() {
        var branching = makeBranching()
        #expect(branching.forkedTable(view, emptied: [], now: at(0))[0].emptyIndex <= 3)
        branching.notePause(milliseconds: 700, view, now: at(0))
        #expect(branching.forkedTable(view, emptied: [], now: at(0))[0].emptyIndex > 3)
    }

    @Test func `the weight counts the replicas in this branch, and a bonus for writes`() {
        var branching = makeBranching()
        #expect(branching.weight(after: 3, written: 0, view) == 16)
        branching.noteMessage(from: node(2), isFromOtherBranch: true)
        #expect(branching.weight(after: 3, written: 0, view) == 4)
        #expect(branching.weight(after: 3, written: 1, view) == 13)
    }
}
