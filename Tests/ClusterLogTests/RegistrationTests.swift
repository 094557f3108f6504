import ClusterCore
import SliceTable
import Testing

@testable import ClusterLog

@Suite struct RegistrationTests {
    private let first = process(2)
    private let second = process(2, generation: 2)

    private func makeRegistration(_ own: NodeGeneration, arrival: Arrival? = nil) -> Registration {
        Registration(own, arrival: arrival, retryMilliseconds: 200, now: at(0))
    }

    @Test func `a generation is proposed again until the table has it`() {
        var registration = makeRegistration(first)
        #expect(registration.dueCommand(makeTable(), mayBegin: false, now: at(0)) == nil)
        let commands = [0, 199, 200].map { registration.dueCommand(makeTable(), mayBegin: true, now: at($0)) }
        #expect(commands == [[.begin(first)], nil, [.begin(first)]])
        #expect(registration.dueCommand(makeTable(.begin(first)), mayBegin: true, now: at(400)) == nil)
    }

    @Test func `a fence is reported once, and the next generation resumes the slices`() {
        var registration = makeRegistration(first)
        let fenced = makeTable(.begin(first), .fence(2))
        #expect([makeTable(.begin(first)), fenced, fenced].map { registration.observe($0) } == [false, true, false])
        registration.beginNextGeneration(2, fenced, now: at(0))
        #expect(
            registration.dueCommand(fenced, mayBegin: true, now: at(0)) == [.resume(second, after: 1), .begin(second)]
        )
    }

    @Test func `a process with saved items ends its predecessor and resumes in one command`() {
        var registration = makeRegistration(second)
        registration.predecessor = first
        let expected: [TableEntry] = [
            .end(first, isOver: true, reassignments: []), .resume(second, after: 1), .begin(second),
        ]
        #expect(registration.dueCommand(makeTable(.begin(first)), mayBegin: true, now: at(0)) == expected)
    }

    @Test func `a node from another branch reports its writes first, and resumes nothing`() {
        var registration = makeRegistration(first, arrival: Arrival(contact: nil, branch: 7, emptied: [0..<3]))
        let settings = ClusterSettings(replicas: 2, partitionCode: 1, fenceDelayMilliseconds: 600)
        var table = makeTable(.configure(ClusterProfile(version: .newest, id: 7, settings: settings)))
        let report = TableEntry.comeBack(first, emptied: [0..<3], lost: [])
        #expect(registration.dueCommand(table, mayBegin: true, now: at(0)) == [report])
        _ = registration.observe(table)
        #expect(registration.arrival != nil)
        table.append(report)
        let hasEnded = registration.observe(table)
        #expect(hasEnded && registration.arrival == nil)
        registration.beginNextGeneration(2, table, now: at(10))
        #expect(registration.dueCommand(table, mayBegin: true, now: at(10)) == [.begin(second)])
    }
}
