// Faults of clocks. None of them excuses a lost item, except that a frozen machine is also paused.

extension World {
    /// Steps the wall clock to so many milliseconds ahead, or behind if negative; 0 corrects it.
    package func setClock(_ index: Int, errorMilliseconds: Int64) {
        log("the wall clock of \(nodes[index].name) is off by \(errorMilliseconds) ms")
        nodes[index].clock.setError(milliseconds: errorMilliseconds, at: time)
        faults.noteFault(of: .node(index))
        quality.noteClockFault(at: time)
    }

    package func slewClock(_ index: Int, thousandths: Int64) {
        log("the clocks of \(nodes[index].name) are slewed by \(thousandths) thousandths")
        nodes[index].clock.slew(thousandths: thousandths, at: time)
        faults.noteFault(of: .node(index))
        quality.noteClockFault(at: time)
    }

    /// Pauses a virtual machine for a time. None of its own clocks shows that afterwards.
    func stopClocks(of process: Process, milliseconds: UInt64) {
        if process.gateway == nil {
            pause(process.node.index)
        } else {
            (process.isPaused, process.pausedAt) = (true, time)
        }
        process.node.clock.setFrozen(true, includingWall: true, at: time)
        quality.noteClockFault(at: time)
        schedule(.application { [unowned self] in resume(process) }, after: milliseconds * 1_000_000)
    }

    /// Pauses a virtual machine: its monotonic clock stops until `resume`.
    package func freeze(_ index: Int) {
        guard isAlive(index) else { return }
        pause(index)
        nodes[index].clock.setFrozen(true, at: time)
        quality.noteClockFault(at: time)
    }
}
