import ClusterCore
import Raft
import SliceTable
import Testing

@testable import ClusterLog

/// A leader's watch over members that are numbered from 1. Every desired change takes effect at once.
private struct Course {
    var watch = VoterWatch(rules: .all)
    var view: VoterWatch.View
    var hasQuorum = true
    /// The members that store nothing.
    var stalled: Set<UInt64> = []
    private(set) var changes = 0

    init(_ count: UInt64, zones: [String] = [""]) {
        let members = (1...count).map { number in
            LogMember(
                nodeGeneration: NodeGeneration(node: Self.id(number), generation: 1),
                zone: zones[Int(number - 1) % zones.count]
            )
        }
        let voters = VoterLists(VoterChoice.founding((1...count).map(Self.id)))
        view = .init(members: members, table: SliceTable(sliceCount: 4), voters: voters, now: Instant(nanoseconds: 0))
        for member in members { apply(.begin(member.nodeGeneration)) }
    }

    static func id(_ number: UInt64) -> NodeID { NodeID(high: 0, low: number) }

    var voters: [UInt64] { view.voters.current.map(\.low) }

    subscript(number: Int) -> LogMember {
        get { view.members[number - 1] }
        set { view.members[number - 1] = newValue }
    }

    private mutating func apply(_ entry: TableEntry) {
        var changed: [Int] = []
        _ = view.table.apply(entry, at: view.table.appliedIndex + 1, changed: &changed)
    }

    mutating func fence(_ number: Int) { apply(.end(self[number].nodeGeneration, isOver: true, reassignments: [])) }

    mutating func register(_ number: Int) {
        self[number].nodeGeneration.generation += 1
        (self[number].isDown, self[number].isStopping) = (false, false)
        apply(.begin(self[number].nodeGeneration))
    }

    mutating func run(_ milliseconds: UInt64) {
        for _ in 0..<milliseconds / 100 {
            view.now = view.now.advanced(byMilliseconds: 100)
            watch.observe(view, hasQuorum: hasQuorum)
            let wanted = watch.lead(view, commitIndex: 1) { [stalled] in stalled.contains($0.low) ? 0 : 1 }.voters
            let isFollowed = !wanted.contains { stalled.contains($0.low) && !view.voters.contains($0) }
            guard wanted != view.voters.current, isFollowed else { continue }
            view.voters = VoterLists(wanted)
            changes += 1
        }
    }
}

@Suite struct VoterWatchTests {
    @Test func `a fenced voter loses its vote after two seconds, and does not get it back`() {
        var course = Course(4)
        course.fence(2)
        course.run(1900)
        #expect(course.voters == [1, 2, 3] && !course.watch.isAtRest(course.view))
        course.run(300)
        #expect(course.voters == [1, 3, 4] && course.watch.isAtRest(course.view))
        course.register(2)
        course.run(60_000)
        #expect(course.changes == 1)
    }

    @Test func `two stops leave the third member as the only voter after three seconds`() {
        var course = Course(3)
        (course[1].isStopping, course[2].isStopping) = (true, true)
        course.run(2900)
        #expect(course.voters == [1, 2, 3])
        course.run(300)
        #expect(course.voters == [3])
    }

    @Test(arguments: [false, true])
    func `the voters stay if the third member stops too, or is a witness`(isWitness: Bool) {
        var course = Course(3)
        (course[1].isStopping, course[2].isStopping, course[3].isWitness) = (true, true, isWitness)
        course.run(2000)
        course[3].isStopping = !isWitness
        course.run(10_000)
        #expect(course.changes == 0)
    }

    @Test func `short fences and gossip alone move no vote`() {
        var course = Course(6)
        course[3].isDown = true
        for _ in 0..<20 {
            course.fence(2)
            course.run(1500)
            course.register(2)
            course.run(200)
        }
        #expect(course.changes == 0)
        course.fence(3)
        course.run(100)
        #expect(course.voters == [1, 2, 4, 5, 6])
    }

    @Test func `time without a quorum does not count`() {
        var course = Course(4)
        course.fence(2)
        course.hasQuorum = false
        course.run(10_000)
        course.hasQuorum = true
        course.run(1500)
        #expect(course.changes == 0)
    }

    @Test func `a large cluster waits longer for a voter that gossip does not suspect`() {
        var course = Course(16)
        course.fence(2)
        course.run(9000)
        #expect(course.changes == 0)
        course[2].isSuspect = true
        course.run(100)
        #expect(!course.voters.contains(2))
    }

    @Test(arguments: [(5, [""]), (4, ["a", "b", "c"])] as [(UInt64, [String])])
    func `the votes come to rest while a member flaps, and are complete afterwards`(count: UInt64, zones: [String]) {
        var course = Course(count, zones: zones)
        let voters = course.voters
        for _ in 0..<50 {
            course.fence(2)
            course.run(4000)
            course.register(2)
            course.run(4000)
        }
        #expect(course.changes == 3)
        course.run(VoterWatch.probationMilliseconds)
        #expect(course.voters == voters)
    }

    @Test func `planned stops start no probation`() {
        var course = Course(5)
        for _ in 0..<4 {
            course[2].isStopping = true
            course.run(200)
            course.fence(2)
            course[2].isDown = true
            course.run(5000)
            #expect(course.voters.count == 3)
            course.register(2)
            course.run(100)
            #expect(course.voters.count == 5)
        }
    }

    @Test func `a voter that cannot write the log or is quarantined is replaced`() {
        var course = Course(4)
        course[1].isImpaired = true
        course.run(100)
        #expect(course.voters == [2, 3, 4])
    }

    @Test func `spares that do not catch up are passed over`() {
        var course = Course(8)
        course.stalled = [6, 7]
        course[1].isImpaired = true
        course.run(2500)
        #expect(course.voters == [2, 3, 4, 5, 8])
    }

    @Test func `a voter that stores nothing is replaced once`() {
        var course = Course(4)
        course.stalled = [2]
        course.run(9000)
        #expect(course.changes == 0)
        course.run(60_000)
        #expect(course.voters == [1, 3, 4] && course.changes == 1)
    }

    @Test func `a voter that gossip does not know keeps its vote until it has left`() {
        var course = Course(3)
        course.view.members.removeLast()
        course.run(60_000)
        #expect(course.voters == [1, 2, 3])
        course.watch.note(departed: [Course.id(3)])
        course.run(100)
        #expect(course.voters == [1])
    }

    @Test func `during a change the weaker list limits the failure tolerance`() {
        var course = Course(4)
        course.fence(1)
        let (old, new) = ([1, 2, 3].map(Course.id), [2, 3, 4].map(Course.id))
        for lists in [VoterLists(old, next: new), VoterLists(new, next: old)] {
            course.view.voters = lists
            #expect(course.watch.weakestList(course.view) == old)
        }
    }
}
