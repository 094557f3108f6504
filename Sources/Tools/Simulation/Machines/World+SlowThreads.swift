import CacheNode
import ClusterCore

// Replication threads that get the CPU only rarely, while the other threads of their nodes run as usual.

/// The events that wait for the next iteration of a slow replication thread.
final class SlowThread {
    /// The time between two iterations, in nanoseconds.
    let interval: UInt64
    var events: [Event.Kind] = []
    var isRunning = false

    init(interval: UInt64) { self.interval = interval }
}

extension Process {
    /// Whether that thread is slow, and between two iterations.
    func isWaitingForCPU(_ thread: Int) -> Bool {
        slowThread?.isRunning == false && isAlive && thread == replicationThread.index
    }
}

extension World {
    /// Until the next `heal` or the end of the process, its replication thread runs once in so many milliseconds.
    func slowThread(_ index: Int, milliseconds: UInt64) {
        guard let process = nodes[index].process, process.isAlive, process.slowThread == nil else { return }
        log("the replication thread of \(process.node.name) runs every \(milliseconds) ms")
        doubt(index)
        noteFailure(ofMachine: index)
        let slow = SlowThread(interval: milliseconds * 1_000_000)
        process.slowThread = slow
        hasSlowThreads = true
        scheduleIteration(slow, of: process)
    }

    /// Keeps an event for later if its thread is slow, and returns whether it did.
    func holdForSlowThread(_ kind: Event.Kind) -> Bool {
        let (process, thread): (Process?, Int) =
            switch kind {
            case .segment(let connection, let toOpener, _), .closed(let connection, let toOpener):
                toOpener ? connection.openerSide : connection.acceptorSide
            case .post(let process, let thread, _), .wake(let process, let thread): (process, thread)
            default: (nil, 0)
            }
        guard let process, process.isWaitingForCPU(thread) else { return false }
        process.slowThread?.events.append(kind)
        return true
    }

    func healSlowThreads() {
        hasSlowThreads = false
        for process in processes {
            guard let slow = process.slowThread.take(), process.isAlive else { continue }
            if process.isPaused {
                process.backlog = slow.events + process.backlog
            } else {
                iterate(slow, of: process)
            }
        }
    }

    private func scheduleIteration(_ slow: SlowThread, of process: Process) {
        after(slow.interval) { [unowned self] in
            guard process.isAlive, process.slowThread === slow else { return }
            if !process.isPaused { iterate(slow, of: process) }
            scheduleIteration(slow, of: process)
        }
    }

    /// The tick comes first, so it does not see the answers that have arrived since the last one.
    private func iterate(_ slow: SlowThread, of process: Process) {
        slow.isRunning = true
        wake(process, process.replicationThread)
        for kind in exchange(&slow.events, with: []) { dispatch(kind) }
        slow.isRunning = false
    }

    /// Fails unless every slice takes writes within `limit` milliseconds.
    func awaitWrites(within limit: UInt64) {
        func blockedCount() -> Int {
            var count = Slice.count
            for process in runningMembers where isServing(process) {
                process.shards.withEach { count -= $0.writableSliceCount }
            }
            return count
        }
        if run(atMostMilliseconds: limit, until: { blockedCount() <= 0 }) { return }
        fail(.liveness, "NO SERVICE after \(limit) ms: \(blockedCount()) slices take no writes")
    }
}

extension Connection {
    fileprivate var openerSide: (Process?, Int) { (opener, openerThread) }
    fileprivate var acceptorSide: (Process?, Int) { (acceptor, acceptorThread) }
}
