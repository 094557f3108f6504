import CacheNode
import ClusterCore
import Membership
import Raft
import Testing

@testable import ClusterControl

extension Now {
    static func at(_ milliseconds: UInt64) -> Now {
        Now(instant: .at(milliseconds), unixMilliseconds: 1_700_000_000_000 + milliseconds)
    }
}

extension ClusterState {
    /// The state of `n1` before it has joined a cluster. Its peer table has the members up to that id, all connected.
    static func sample(members: UInt32 = 3) -> ClusterState {
        var cluster = ClusterState(
            configuration: ControlConfiguration(),
            membership: MembershipConfiguration(),
            own: .sample(1),
            seeds: [],
            remembered: [],
            stored: .init(),
            memory: ClusterMemory(),
            storedVersion: .oldest,
            now: .at(0),
            randomSeed: 1
        )
        cluster.peers = .sample(members: members)
        for index in cluster.peers.others { cluster.peers.setControlLane(index, isUp: true, now: .at(0)) }
        return cluster
    }
}

extension ControlCall {
    /// Removes the effects, and returns the commands among them.
    mutating func takeCommands() -> [ReplicationCommand] {
        exchange(&effects, with: []).compactMap { if case .command(let command) = $0 { command } else { nil } }
    }
}

/// A control plane that has formed a cluster alone and has a lease. Its disk and its shards respond at once.
final class SoleNode {
    var plane = ControlPlane(
        configuration: ControlConfiguration(),
        membership: MembershipConfiguration(),
        own: .sample(1),
        seeds: [],
        remembered: [],
        storedVersion: .oldest,
        now: .at(1),
        randomSeed: 1
    )
    var call = ControlCall(now: .at(1))
    private(set) var milliseconds: UInt64 = 1

    init() throws {
        while !isSettled, milliseconds < 20_000 { try step() }
        let isSettled = isSettled
        try #require(isSettled, "the node has not settled after \(milliseconds) ms")
    }

    func run(forMilliseconds length: UInt64) throws {
        let end = milliseconds + length
        while milliseconds < end { try step() }
    }

    private var isSettled: Bool {
        let (hasLease, isRingSettled) = (plane.leaseUntil > .at(milliseconds + 20), plane.ticks.areMembersSettled)
        return plane.publisher.nextDeadline == .distantFuture && hasLease && isRingSettled
    }

    private func step() throws {
        milliseconds += 5
        plane.readClocks(.at(milliseconds), &call)
        plane.advance(&call)
        while !call.effects.isEmpty {
            switch call.effects.removeFirst() {
            case .storeLog(_, let number): plane.logStored(number: number, &call)
            case .replaceLog: plane.logReplaced(&call)
            case .command(.confirm(let number)): plane.receive(.confirmed(number), &call)
            default: break
            }
        }
        try plane.verify(isComplete: true)
    }
}
