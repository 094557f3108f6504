import ClusterCore
import HashRing
import Membership
import PeerProtocol
import Raft

/// The predicted effect of draining a member, and whether that is allowed.
package struct DrainPlan: Sendable {
    /// A member that has slices afterwards.
    package struct Taker: Hashable, Sendable {
        package var name: String
        /// Free memory and disk tier after the drain; if negative, the bytes that it must evict.
        package var freeBytes: Int
        package var memoryBytes: Int
        /// The size of its disk tier; 0 without one.
        package var diskBytes = 0
    }

    /// The assumed network speed, about a gigabit per second.
    package static let bytesPerSecond = 100 << 20
    /// Slices that change their owner in a second where they are empty: each is offered, resynced and recorded.
    private static let slicesPerSecond = 4000
    /// The memory that an item on disk takes, with its share of the index.
    private static let stubBytes = 40

    /// Replicas of slices that others have to resync, and their bytes.
    package var resyncCount = 0
    package var bytes = 0
    package var seconds: Int
    package var takers: [Taker] = []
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
        let sliceBytes = Int(clamping: member.report.storedBytes) / max(1, Int(member.report.storedSlices))
        for (index, place) in places.enumerated() {
            let (record, report) = (others[place].record, others[place].report)
            let resynced = max(0, ring.ownedSlices(of: index) - Int(report.storedSlices))
            let memory = Int(clamping: record.memoryBytes)
            let room = Self.memoryRoom(at: others[place]) + Self.diskRoom(at: others[place], for: member.report)
            takers.append(
                Taker(
                    name: record.name,
                    freeBytes: room - resynced * sliceBytes,
                    memoryBytes: memory,
                    diskBytes: report.diskTier?.sizeBytes ?? 0
                )
            )
            resyncCount += resynced
        }
        takers.sort { $0.name < $1.name }
        bytes = resyncCount * sliceBytes
        seconds = 1 + resyncCount / Self.slicesPerSecond + bytes / Self.bytesPerSecond
        var condition = Self.condition(of: others.map(\.record), snapshot)
        condition.replicas = replicas
        var known: Set<ArraySlice<UInt16>> = []
        for slice in 0..<Slice.count where known.insert(ring.owners(of: slice)).inserted {
            condition.placements.append(Set(ring.owners(of: slice).map { places[Int($0)] }))
        }
        after = condition.health
    }

    private static func memoryRoom(at taker: MemberView) -> Int {
        let used = taker.report.bytes &+ UInt64((taker.report.diskTier?.items ?? 0) * stubBytes)
        return Int(clamping: taker.record.memoryBytes) - Int(clamping: used)
    }

    /// How many bytes of the leaving member's items the taker's disk tier can add without evicting.
    private static func diskRoom(at taker: MemberView, for leaving: NodeReport) -> Int {
        let itemBytes = Int(clamping: leaving.storedBytes / max(1, leaving.items))
        guard let disk = taker.report.diskTier, disk.state == .working, !disk.problems.contains(.failedWrites),
            itemBytes >= disk.itemBytesMin
        else { return 0 }
        // Dead records are compacted away only until three quarters of the disk are live.
        let space = max(disk.sizeBytes - disk.usedBytes, disk.sizeBytes / 4 * 3 - disk.liveBytes)
        // Stubs and the index may take half of the memory.
        let items = Int(clamping: taker.record.memoryBytes) / 2 / stubBytes - disk.items
        return Int(max(0, min(Double(space), Double(items) * Double(itemBytes))))
    }

    /// These members, with the voters that they would choose.
    private static func condition(of records: [MemberRecord], _ snapshot: ClusterSnapshot) -> ClusterCondition {
        let voters = VoterChoice.next(
            after: records.filter { snapshot.voters.contains($0.name) }.map(\.id),
            among: records.map { VoterCandidate(id: $0.id, zone: $0.zone, standing: $0.isLiving ? .ready : .failed) }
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
        if record.lifecycle == .draining { return nil }
        guard record.lifecycle == .up else { return .drainWhileNotUp(record.lifecycle) }
        if record.isWitness { return nil }
        let others = members.filter {
            $0.record.id != record.id && $0.record.lifecycle == .up && $0.record.isLiving && !$0.record.isWitness
        }
        if others.isEmpty { return .noOtherNode }
        if isForced { return nil }
        if others.count <= replicas { return .tooFewNodes(remaining: others.count, replicas: replicas) }
        let free = others.reduce(0) { $0 + UInt64(max(0, memoryRoom(at: $1)) + diskRoom(at: $1, for: member.report)) }
        let stored = member.report.storedBytes
        guard free < stored else { return nil }
        return (others + [member]).contains { $0.report.diskTier != nil }
            ? .tooLittleSpace(name: record.name, storedBytes: stored, freeBytes: free)
            : .tooLittleMemory(name: record.name, storedBytes: stored, freeBytes: free)
    }
}
