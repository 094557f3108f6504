import ClusterCore
import Raft
import Testing

@testable import ClusterLog

@Suite struct LeaseHolderTests {
    private let three = voters(1, 2, 3)

    private func answer(_ number: UInt64, from voter: UInt64, _ holder: inout LeaseHolder, now: Instant) -> Instant? {
        holder.count(LeasePong(number: number, voters: three, leader: nil), from: node(voter))
        return holder.extend(voters: three, now: now)
    }

    /// A holder whose ping at 0 ms was answered by a quorum.
    private func granted() -> LeaseHolder {
        var holder = LeaseHolder(.small, now: at(0))
        let number = holder.beginPing(now: at(0))
        for voter in [1, 2] as [UInt64] { _ = answer(number, from: voter, &holder, now: at(10)) }
        return holder
    }

    @Test func `a lease needs a quorum, and counts from when the ping was sent`() {
        var holder = LeaseHolder(.small, now: at(0))
        let number = holder.beginPing(now: at(0))
        #expect([1, 2].map { answer(number, from: $0, &holder, now: at(50)) } == [nil, at(700)])
        #expect(holder.grantedUntil == at(700) && holder.ping.due == at(200))
        #expect(!holder.hasExpired(at(699)) && holder.hasExpired(at(700)))
    }

    @Test func `a node that regains its lease pings again at once`() {
        var holder = granted()
        let number = holder.beginPing(now: at(1000))
        for voter in [1, 2] as [UInt64] { _ = answer(number, from: voter, &holder, now: at(1010)) }
        #expect(holder.grantedUntil == at(1700) && holder.ping.due == at(1011))
    }

    @Test func `answers to pings from before a pause grant nothing`() {
        var holder = granted()
        let number = holder.beginPing(now: at(200))
        holder.void(now: at(210))
        #expect([1, 2].map { answer(number, from: $0, &holder, now: at(220)) } == [nil, nil])
        #expect(holder.grantedUntil == at(210) && holder.ping.mayRun(at: at(210)))
    }

    @Test func `a new generation inherits neither the lease nor the pending reads`() {
        var holder = granted()
        holder.confirm(ReadConfirmation(owner: 0, number: 1))
        holder.beginNextGeneration(now: at(20))
        #expect(holder.extend(voters: three, now: at(20)) == nil)
        #expect(!holder.wasGranted && !holder.hasPendingReads && holder.ping.due == at(20))
    }

    @Test func `a read is confirmed once this node has applied the logs of a quorum`() {
        var holder = granted()
        let read = ReadConfirmation(owner: 0, number: 1)
        holder.confirm(read)
        #expect(holder.ping.mayRun(at: at(20)))
        let number = holder.beginPing(now: at(20))
        for voter in [2, 3] as [UInt64] { holder.noteLogEnd(5, of: node(voter), ping: number) }
        #expect([4, 5, 5].map { holder.takeConfirmed(appliedIndex: $0, voters: three) } == [[], [read], []])
    }
}
