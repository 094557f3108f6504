import ClusterCore
import Membership
import Testing

@testable import ClusterControl

@Suite struct EventRecorderTests {
    @Test func `a member that is down after it has announced its stop is recorded as stopped`() {
        var cluster = ClusterState.sample()
        cluster.peers.noteStopping(2)
        var events = EventRecorder(entriesMax: 4, now: .at(0))
        var call = ControlCall(now: .at(0))
        let down = [2, 3].map(MemberRecord.sample).map { MembershipEvent.down($0.id, name: $0.name) }
        for event in down { events.note(gossip: event, cluster, &call) }
        #expect(events.journal.entries.map(\.event) == [.stopped(name: "n2"), down[1]])
    }

    @Test func `every loss of the lease is counted and logged, but only the first reason ends the process`() {
        var events = EventRecorder(entriesMax: 4, now: .at(0))
        var call = ControlCall(now: .at(0))
        for reason in ["first", "second"] {
            events.count(.leaseLost, &call)
            events.stop(with: .fail(reason), &call)
        }
        let effects = call.effects
        let reasons = effects.compactMap { if case .fail(let text) = $0 { text } else { nil } }
        #expect(events.outcomes.leasesLost == 2 && effects.count == 3 && reasons == ["first"])
    }
}
