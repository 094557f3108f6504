import CacheNode
import ClusterControl
import ClusterCore

/// Times the clients' requests after every crash that is the only failure (P6).
struct CrashWatch {
    private struct Wait {
        var milliseconds: UInt64 = 0
        var text = ""
    }

    private struct Crash {
        var machine: Int
        var time: UInt64
        /// The slices of which the machine was the primary.
        var primaries: Set<Int>
        var wasLeader: Bool
        /// The longest waits; nil while no such request has ended.
        var read: Wait?
        var write: Wait?
        var writeAtOthers: Wait?
    }

    private static let readMillisecondsMax: UInt64 = 100
    private static let writeMillisecondsMax: UInt64 = 1000
    /// A dead replica delays the writes of the other primaries by this much, or by the longer time if it led the log.
    private static let replicaMillisecondsMax: (usual: UInt64, ofLeader: UInt64) = (150, 600)
    private static let watchNanoseconds: UInt64 = 1_400_000_000

    private var crash: Crash?
    /// When a client last sent a write of each slice. Looked up only.
    private var writtenAt: [Int: UInt64] = [:]

    /// Call it before the process ends.
    static func begin(_ process: Process, in world: World) {
        let (control, members) = (process.control.snapshot(now: world.now(process)), world.runningMembers)
        guard world.crashes.crash == nil, world.isServing(process), world.monitor.replicas > 0,
            members.count(where: world.isServing) >= 3,
            members.allSatisfy({ $0.node.fenceDelayMilliseconds <= ClusterSettings.defaultFenceDelayMilliseconds })
        else { return }
        var primaries: Set<Int> = []
        process.shards.withEach { $0.servedSlices { slice, _ in primaries.insert(slice) } }
        world.crashes.crash = Crash(
            machine: process.node.index,
            time: world.time,
            primaries: primaries,
            wasLeader: control.logLeader == process.node.name
        )
        world.after(watchNanoseconds) { [unowned world] in end(in: world) }
    }

    static func noteSent(_ command: Command, in world: World) {
        guard !command.isPlainRead else { return }
        for slice in world.slices(of: command) { world.crashes.writtenAt[slice] = world.time }
    }

    /// A client's oldest request has ended, or still waits at the end.
    static func noteWait(for command: Command, of client: Client, in world: World) {
        guard var crash = world.crashes.crash, let node = client.process?.node, node.index != crash.machine else {
            return
        }
        // Replies keep their order, so a request is not to blame for the wait of an earlier one.
        let start = max(command.invoked, client.repliedAt, crash.time)
        let wait = Wait(milliseconds: (world.time - start) / 1_000_000, text: "\(command.kind) at \(node.name)")
        func keep(in longest: inout Wait?) { if wait.milliseconds >= longest?.milliseconds ?? 0 { longest = wait } }
        let slices = world.slices(of: command)
        // A read must not reveal or overtake a write that waits.
        let isWritten = slices.contains { world.crashes.writtenAt[$0].map { $0 + 50_000_000 >= crash.time } ?? false }
        if command.isPlainRead, !isWritten {
            keep(in: &crash.read)
        } else if slices.isEmpty || slices.contains(where: crash.primaries.contains) {
            keep(in: &crash.write)
        } else {
            keep(in: &crash.writeAtOthers)
        }
        world.crashes.crash = crash
    }

    private static func end(in world: World) {
        for client in world.clients {
            if let command = client.inFlight.first { noteWait(for: command, of: client, in: world) }
        }
        world.watch.look()
        guard let crash = world.crashes.crash.take(), world.quality.isOnlyFailure(crash.machine, since: crash.time)
        else { return }
        func judge(_ wait: Wait?, _ check: QualityCheck, limit: UInt64) {
            guard let wait else { return }
            world.judged.insert(check)
            world.log("P6 \(check) \(wait.milliseconds) of \(limit) ms: \(wait.text)")
            guard wait.milliseconds > limit else { return }
            let name = world.nodes[crash.machine].name
            world.fail(
                .quality(check),
                "P6: \(wait.text) took \(wait.milliseconds) ms, more than \(limit), after the crash of \(name) at"
                    + " \(History.milliseconds(crash.time)) ms"
            )
        }
        judge(crash.read, .readDelay, limit: readMillisecondsMax)
        judge(crash.write, .writeDelay, limit: writeMillisecondsMax)
        let limit = crash.wasLeader ? replicaMillisecondsMax.ofLeader : replicaMillisecondsMax.usual
        judge(crash.writeAtOthers, .writeDelay, limit: limit)
    }
}

extension World {
    /// Those of its keys, with that of a `noreply` write in front of it; none for a flush.
    fileprivate func slices(of command: Command) -> [Int] {
        let keys = (command.keys ?? []) + (command.quietKey.map { ["r\($0)"] } ?? [])
        return keys.map { Slice.index(of: hash(of: $0)) }
    }
}
