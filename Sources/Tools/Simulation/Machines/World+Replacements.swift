import ClusterControl
import ClusterCore

// Machines that an autoscaler replaces: a new one starts, an old one ends for good, and nobody runs `henge forget`.

extension World {
    /// Fails unless the node reports that it is ready within so many milliseconds.
    func awaitReady(_ index: Int, within limit: UInt64) {
        let isReady = run(atMostMilliseconds: limit) {
            nodes[index].process.map { $0.control.snapshot(now: now($0)).isReady } ?? false
        }
        if !isReady { fail(.liveness, "NO SERVICE: \(nodes[index].name) is not ready after \(limit) ms") }
    }

    /// The node loses its power if it still runs, and never starts again.
    func retire(_ index: Int) {
        // A gateway on the machine still needs its power.
        crash(index, isPowerLoss: !gatewayMachines.contains { $0.index == index })
        nodes[index].role = .retired
        log("\(nodes[index].name) is retired")
    }

    /// Fails unless there are so many voters within `limit` milliseconds, none of them among `excluded`.
    func awaitVoters(_ count: Int, without excluded: [Int], within limit: UInt64) {
        let (names, start) = (excluded.map { nodes[$0].name }, time)
        let isReached = run(atMostMilliseconds: limit) {
            snapshots(without: excluded).allSatisfy {
                $0.voters.count == count && !$0.voters.contains(where: names.contains)
            }
        }
        let voters = snapshots(without: excluded).first?.voters ?? []
        guard isReached else {
            return fail("WRONG VOTERS after \(limit) ms: \(voters), expected \(count) without \(names)")
        }
        log("the voters are \(voters) after \((time - start) / 1_000_000) ms")
    }

    /// Runs for so many milliseconds, in which no vote may move.
    func keepVoters(milliseconds: UInt64) {
        func newestVoters() -> [String] { snapshots().max { $0.logIndex < $1.logIndex }?.voters ?? [] }
        let voters = newestVoters()
        if run(atMostMilliseconds: milliseconds, until: { newestVoters() != voters }) {
            fail("WRONG VOTERS: \(voters) have changed to \(newestVoters())")
        }
    }

    /// Fails unless every member's ring has so many members within `limit` milliseconds.
    func awaitRing(_ count: Int, within limit: UInt64) {
        if run(atMostMilliseconds: limit, until: { snapshots().allSatisfy { $0.ringSize == count } }) { return }
        fail("WRONG RING after \(limit) ms: \(snapshots().map(\.ringSize)) members, expected \(count)")
    }

    /// Fails unless every member that has a lease lists so many members, dead ones included, within `limit` milliseconds.
    func awaitMembers(_ count: Int, within limit: UInt64) {
        func counts() -> [Int] { runningMembers.filter(isServing).map { $0.control.cluster.memberCount } }
        if run(atMostMilliseconds: limit, until: { Set(counts()) == [count] }) { return }
        fail("WRONG MEMBERS after \(limit) ms: \(counts()), expected \(count)")
    }

    private func snapshots(without excluded: [Int] = []) -> [ClusterSnapshot] {
        runningMembers.filter { !$0.isPaused && !excluded.contains($0.node.index) }
            .map { $0.control.snapshot(now: now($0)) }
    }
}
