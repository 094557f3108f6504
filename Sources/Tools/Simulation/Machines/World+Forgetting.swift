import ClusterControl
import ClusterCore

// `cluster.forget-after`: its check, and the restart of a node that was only cut off.

extension World {
    /// A member that serves may be forgotten only after a forced bootstrap, and only by one of the two sides.
    func checkForgetting(of name: String, at process: Process) {
        guard let other = runningMembers.first(where: { $0.node.name == name }), isServing(other) else { return }
        let isMutual = other.control.cluster.hasForgotten(process.node.id)
        guard isMutual || !isSafe(process.control.cluster.partitionPolicy) else { return }
        fail(
            "TWO CLUSTERS: \(process.node.name) forgets \(name), which serves"
                + (isMutual ? " and has forgotten it" : "")
        )
    }

    func startAgain(_ process: Process, because reason: String) {
        log("\(process.node.name) starts again: \(reason)")
        faults.noteFault(of: .node(process.node.index))
        end(process, isOrderly: true)
        if !process.wasToldToStop { schedule(.restart(node: process.node.index), after: 5_000_000) }
    }
}
