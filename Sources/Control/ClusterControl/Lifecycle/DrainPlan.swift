import ClusterCore
import HashRing
import Membership
import PeerProtocol
import Raft

/// The predicted effect of draining a member, and whether that is allowed.
package struct DrainPlan: Sendable {
    /// The assumed network speed, about a gigabit per second.
    package static let bytesPerSecond = 100 << 20
    /// Slices that change their owner in a second where they are empty: each is offered, resynced and recorded.
    private static let slicesPerSecond = 4000

    /// Replicas of slices that others have to resync, and their bytes.
    package var resyncCount: Int
    package var bytes: Int
    package var seconds: Int
    package var takers: [RoomEstimate.Taker]
    /// The items that the others have no room for, without their replicas, and their share of all items; nil if
    /// all fit.
    package var eviction: (bytes: Int, percent: Int)?
    /// The cluster's health after the drain.
    package var after: ClusterHealth

    /// Makes a ring, which takes milliseconds: not for the control thread.
    package init(of member: MemberView, _ snapshot: ClusterSnapshot, replicas: Int) {
        let others = snapshot.members.filter { $0.record.id != member.record.id && $0.record.lifecycle != .draining }
        let owners = others.filter { $0.record.isLiving && !$0.record.isWitness }.map(\.record)
        let ring = Ring(
            members: owners.map { RingMember(id: $0.id, weight: $0.weight, zone: $0.zone) },
            replicas: replicas
        )
        let places = ring.members.compactMap { owner in others.firstIndex { $0.record.id == owner.id } }
        let room = RoomEstimate(ring: ring, takers: others.map { ($0.record, $0.report) }, typical: member.report)
        (takers, resyncCount, bytes) = (room.takers, room.resyncCount, room.resyncBytes)
        seconds = 1 + resyncCount / Self.slicesPerSecond + bytes / Self.bytesPerSecond
        let sliceBytes = Double(member.report.storedBytes) / Double(max(1, member.report.storedSlices))
        let rooms = places.map { RoomEstimate.totalRoom(others[$0].record, others[$0].report, for: member.report) }
        let percent = RereplicationForecast.evictedPercent(sliceBytes: sliceBytes, rooms: rooms, replicas: replicas)
        let itemBytes = sliceBytes * Double(Slice.count)
        // With unequal zones or weights, one member may evict although all together have room.
        let excess: Int = room.takers.reduce(0) { $0 + max(0, -$1.freeBytes) }
        let share = max(Double(percent ?? 0) / 100, Double(excess) / Double(replicas + 1) / max(1, itemBytes))
        let evicted = itemBytes * min(1, share)
        eviction = evicted < 1 ? nil : (bytes: Int(evicted), percent: max(1, Int(100 * evicted / itemBytes + 0.5)))
        var condition = Self.condition(of: others.map(\.record), snapshot)
        condition.replicas = replicas
        var known: Set<ArraySlice<UInt16>> = []
        for slice in 0..<Slice.count where known.insert(ring.owners(of: slice)).inserted {
            condition.placements.append(Set(ring.owners(of: slice).map { places[Int($0)] }))
        }
        after = condition.health
    }

    /// These members, with the voters that they would choose.
    private static func condition(of records: [MemberRecord], _ snapshot: ClusterSnapshot) -> ClusterCondition {
        let voters = VoterChoice.next(
            after: records.filter { snapshot.voters.contains($0.name) }.map(\.id),
            among: records.map { VoterCandidate(id: $0.id, zone: $0.zone, standing: $0.isLiving ? .ready : .failed) },
            leader: records.first { $0.name == snapshot.logLeader }?.id
        )
        let members = records.map { record in
            var member = ClusterCondition.Member(record, isVoter: voters.contains(record.id))
            member.lifecycle = .up
            return member
        }
        var condition = ClusterCondition(members: members, votes: voters.count)
        condition.mayGoOnAlone = !snapshot.isSafe
        return condition
    }

    /// Why a member must not be drained; nil if it may be.
    package static func refusal(
        of member: MemberView,
        among members: [MemberView],
        replicas: Int,
        isForced: Bool
    ) -> AdminRefusal? {
        let record = member.record
        guard record.isLiving else { return .memberDown(name: record.name) }
        if let refusal = member.sickness?.drainRefusal { return refusal }
        if record.lifecycle == .draining { return nil }
        guard record.lifecycle == .up else { return .drainWhileNotUp(record.lifecycle) }
        if record.isWitness { return nil }
        let others = members.filter {
            $0.record.id != record.id && $0.record.lifecycle == .up && $0.record.isLiving && !$0.record.isWitness
                && $0.sickness?.isQuarantined != true
        }
        if others.isEmpty { return .noOtherNode }
        return isForced || others.count > replicas ? nil : .tooFewNodes(remaining: others.count, replicas: replicas)
    }
}
