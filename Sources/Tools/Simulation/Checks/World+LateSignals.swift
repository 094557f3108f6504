import CacheNode
import ClusterControl

// A signal of the replication thread can be under way for any time, also while the control thread replaces the log. A
// simulated delay is shorter than the sync that a replacement takes. So the last signals arrive once more, much later.

extension World {
    private static let keptSignalsMax = 16

    func noteSignals(_ signals: [ReplicationSignal], of process: Process) {
        for signal in signals where signal.logNumber != nil {
            if process.lastSignals.count == Self.keptSignalsMax { process.lastSignals.removeFirst() }
            process.lastSignals.append(signal)
        }
    }

    /// The process has begun to replace its log. Fails if a signal of the old one has an effect.
    func repeatSignals(of process: Process) {
        let signals = process.lastSignals
        process.lastSignals = []
        for milliseconds: UInt64 in [5, 20, 100, 500] {
            after(milliseconds * 1_000_000) { [unowned self] in
                guard process.isAlive, !process.isPaused else { return }
                let hasActed = tell(process) { control, call in
                    let before = (call.turn.sends.count, call.effects.count)
                    for signal in signals { control.receive(signal, &call) }
                    return before != (call.turn.sends.count, call.effects.count)
                }
                if hasActed { fail("OLD SIGNAL: \(process.node.name) has acted on a signal of a discarded log") }
                finishTurn(process, process.threads[0])
            }
        }
    }
}
