import CacheNode
import ClusterCore
import PeerProtocol

/// What a node has received, and how many slices its shards and workers have visited.
package struct NodeWork: Sendable {
    package fileprivate(set) var messages = 0
    package fileprivate(set) var bytes = 0
    package fileprivate(set) var slices = 0

    mutating func addMessage(bytes count: Int) { (messages, bytes) = (messages + 1, bytes + count) }

    fileprivate func combined(with other: NodeWork, by operation: (Int, Int) -> Int) -> NodeWork {
        NodeWork(
            messages: operation(messages, other.messages),
            bytes: operation(bytes, other.bytes),
            slices: operation(slices, other.slices)
        )
    }
}

/// Counts the work that each change of a cluster costs its nodes. No client runs.
package struct ScaleRun {
    package struct Change {
        package var name: String
        /// Over the nodes that ran before and after it. Both include what a node does at rest during the change.
        package var mean: NodeWork
        package var most: NodeWork
    }

    /// Every change is counted for at least this long, so that clusters of different sizes rest equally.
    private static let windowMilliseconds: UInt64 = 6000

    /// The first is a join.
    package private(set) var changes: [Change] = []
    package private(set) var failures: [String] = []

    package init(nodes: Int, seed: UInt64) {
        var options = WorldOptions(seed: seed)
        (options.nodes, options.zones, options.clients) = (nodes, 3, 0)
        let world = World(options)
        world.startAll()
        world.settle(within: 60_000)
        world.run(milliseconds: Self.windowMilliseconds)
        measure("join", world) { world.start(world.addNode()) }
        measure("crash and return", world) {
            world.crash(nodes / 2)
            world.run(milliseconds: 1000)
            world.start(nodes / 2)
        }
        measure("drain", world) { world.order(.drain, nodes / 3) }
        failures = world.failures
    }

    /// The counts of a join that have grown by more than `factor` from a smaller cluster's.
    package func excess(over small: ScaleRun, factor: Int) -> [String] {
        let (join, base) = (changes[0], small.changes[0])
        let counts = [("messages", \NodeWork.messages), ("bytes", \.bytes), ("slices", \.slices)]
        return [("average", join.mean, base.mean), ("busiest", join.most, base.most)].flatMap { node, new, old in
            counts.filter { new[keyPath: $1] > factor * old[keyPath: $1] }.map {
                "a join costs the \(node) node \(new[keyPath: $1]) \($0), over \(factor) times \(old[keyPath: $1])"
            }
        }
    }

    private mutating func measure(_ name: String, _ world: World, _ change: () -> Void) {
        let before = world.runningMembers.map { ($0, Self.work(of: $0)) }
        change()
        world.run(milliseconds: Self.windowMilliseconds)
        world.settle(within: 60_000)
        let all = before.filter(\.0.isAlive).map { Self.work(of: $0).combined(with: $1, by: -) }
        let sum = all.reduce(NodeWork()) { $0.combined(with: $1, by: +) }
        let mean = NodeWork(
            messages: sum.messages / all.count,
            bytes: sum.bytes / all.count,
            slices: sum.slices / all.count
        )
        changes.append(Change(name: name, mean: mean, most: all.reduce(NodeWork()) { $0.combined(with: $1, by: max) }))
    }

    private static func work(of process: Process) -> NodeWork {
        var work = process.received
        process.shards.withEach { work.slices += Int($0.counters.visitedSlices) }
        for worker in process.workers { work.slices += Int(worker.plane.visitedSlices) }
        return work
    }
}
